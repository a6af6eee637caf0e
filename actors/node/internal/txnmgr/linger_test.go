package txnmgr

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// answers are what nodes 0, 1 and so on take, in ms, for some seconds.
type answers struct {
	seconds int
	ms      []time.Duration
}

// lingerAfter has had a hundred answers a second of each node, and tells when the last came.
func lingerAfter(all ...answers) (l linger, now time.Time) {
	for _, a := range all {
		for range 100 * a.seconds {
			now = now.Add(10 * time.Millisecond)
			for node, ms := range a.ms {
				l.answered(metadata.NodeID(node), now.Add(-ms*time.Millisecond), now)
			}
		}
	}
	return l, now
}

var calm, busy = answers{1, []time.Duration{1, 2}}, answers{1, []time.Duration{20, 30}}

func TestOnlyOnBusyNodesDoesACrowdLinger(t *testing.T) {
	for name, c := range map[string]struct {
		answers []answers
		want    time.Duration
	}{
		"new":          {nil, 0},
		"calm":         {[]answers{calm}, 0},
		"busy":         {[]answers{calm, busy}, longestLinger},
		"busy no more": {[]answers{calm, busy, calm}, 0},
		"far apart":    {[]answers{{1, []time.Duration{40, 80, 200}}}, 0},
		"moved apart":  {[]answers{calm, {21, []time.Duration{40, 80}}}, 0},
	} {
		l, now := lingerAfter(c.answers...)
		var got time.Duration
		for producer := range int64(crowd) {
			got = l.wait(now, transaction(producer, 0).Ending)
		}
		if got != c.want {
			t.Errorf("%s: markers wait %v, want %v", name, got, c.want)
		}
	}
}

func TestOnBusyNodesOnlyACrowdLingers(t *testing.T) {
	l, now := lingerAfter(calm, busy)
	for _, step := range []struct {
		name    string
		later   time.Duration
		ending  *ending
		lingers bool
	}{
		{"one", 0, transaction(1, 0), false},
		{"the same again", 0, transaction(1, 0), false},
		{"two", 0, transaction(2, 0), false},
		{"three", 0, transaction(3, 0), true},
		{"one in another partition", 0, transaction(4, 1), false},
		{"one who shares no more than half", 0, transaction(4, 0, 1), false},
		{"soon after a crowd", crowdWithin, transaction(1, 0), true},
		{"long after", crowdWithin, transaction(1, 0), false},
	} {
		now = now.Add(step.later)
		if got := l.wait(now, step.ending.Ending); got > 0 != step.lingers {
			t.Errorf("%s: markers wait %v", step.name, got)
		}
	}
}

// slowed makes a sender whose first markers were written at once, and whose next take so long. It
// counts the questions from then on.
func slowed(t *testing.T, took time.Duration) (*written, *atomic.Int64) {
	leaders := leading(func(storage.ShardID) clusterinfo.LeaderAndISR { return clusterinfo.LeaderAndISR{Known: true, Node: 2} })
	w, asked := sending(t, 1, leaders, func(string) (int16, error) { return 0, nil }), new(atomic.Int64)
	w.end(transaction(-1, 0))
	w.await(t)
	w.write = func(context.Context, metadata.NodeID, []txnmarker.Ending) ([]txnmarker.Failure, error) {
		asked.Add(1)
		<-time.After(took)
		return nil, nil
	}
	return w, asked
}

// A stream of endings that never pauses goes in few questions, and keeps none of them waiting.
func TestMarkersOfABusyNodeGoTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const transactions, took = 200, 20 * time.Millisecond
		w, asked := slowed(t, took)
		w.sender.over = func(e *ending) {
			if d := time.Since(time.UnixMilli(e.Decided)); d > longestLinger+took {
				t.Errorf("transaction %d was over after %v", e.ProducerID, d)
			}
			w.over <- e
		}
		for i := range int64(transactions) {
			e := transaction(i, 0)
			e.Decided = (<-time.After(5 * time.Millisecond)).UnixMilli()
			w.end(e)
		}
		for range transactions {
			w.await(t)
		}
		if n := asked.Load(); n > transactions/5 {
			t.Errorf("%d questions for %d transactions", n, transactions)
		}
	})
}

// Who is deposed while markers linger sends none: by version 1 they might end later transactions.
func TestLingeringMarkersOfADeposedCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, asked := slowed(t, 0)
		var deposed atomic.Bool
		w.ours = func(*ending) bool { return !deposed.Load() }
		w.linger, _ = lingerAfter(calm, busy)
		for producer := range int64(crowd) {
			w.linger.wait(time.Now(), transaction(producer, 0).Ending)
		}
		w.end(transaction(1, 0))
		deposed.Store(true)
		<-time.After(longestLinger)
		synctest.Wait()
		if asked.Load() != 0 || w.unsent != 0 || len(w.ends) != 0 || len(w.over) != 0 {
			t.Errorf("%d questions, %d markers unsent, %d endings kept, %d over", asked.Load(), w.unsent, len(w.ends), len(w.over))
		}
	})
}
