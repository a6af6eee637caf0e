package transactions

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/api"
	"github.com/troupe-mq/troupe/actors/markers"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// lingerAfter has seen markers take so many ms.
func lingerAfter(ms ...[]int) (l linger) {
	for _, n := range slices.Concat(ms...) {
		l.took(time.Duration(n) * time.Millisecond)
	}
	return l
}

func often(ms int) []int { return slices.Repeat([]int{ms}, 100) }

func TestWhoLingers(t *testing.T) {
	for _, c := range []struct {
		name   string
		linger linger
		ending int
		want   time.Duration
	}{
		{"the first ones", linger{}, 100, 0},
		{"a crowd on busy nodes", lingerAfter(often(2), often(30)), crowd, longestLinger},
		{"a few on busy nodes", lingerAfter(often(2), often(30)), crowd - 1, 0},
		{"a crowd on quick nodes", lingerAfter(often(2), often(3)), 100, 0},
		{"nodes far apart", lingerAfter(often(100), often(101)), 100, 0},
		{"nodes that moved apart long ago", lingerAfter(often(2), slices.Repeat(often(100), 300)), 100, 0},
		{"busy no more", lingerAfter(often(2), often(30), often(2)), 100, 0},
		{"after a partition was away", lingerAfter(often(2), []int{3_600_000}, often(2)[:12]), 100, 0},
	} {
		if got := c.linger.wait(time.Now(), c.ending); got != c.want {
			t.Errorf("%s: markers wait %v, want %v", c.name, got, c.want)
		}
	}
}

func TestACrowdIsForgotten(t *testing.T) {
	l, now := lingerAfter(often(2), often(30)), time.Now()
	l.wait(now, crowd)
	for since, want := range map[time.Duration]time.Duration{crowdedFor: longestLinger, 2 * crowdedFor: 0, -time.Hour: 0} {
		if got := l.wait(now.Add(since), 1); got != want {
			t.Errorf("%v after a crowd markers wait %v, want %v", since, got, want)
		}
	}
}

// slowed makes a sender whose first markers were written at once, and whose next take so long. It
// counts the questions from then on.
func slowed(t *testing.T, took time.Duration) (*written, *atomic.Int64) {
	leaders := leading(func(storage.ShardID) api.Leadership { return api.Leadership{Known: true, Node: 2} })
	w, asked := sending(t, 1, leaders, func(string) (int16, error) { return 0, nil }), new(atomic.Int64)
	w.end(transaction(-1, 0))
	w.await(t)
	w.write = func(context.Context, metadata.NodeID, []markers.Ending) ([]markers.Failure, error) {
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
		w.linger = lingerAfter(often(2), often(30))
		w.linger.crowded = time.Now()
		w.end(transaction(1, 0))
		deposed.Store(true)
		<-time.After(longestLinger)
		synctest.Wait()
		if asked.Load() != 0 || w.unsent != 0 || len(w.ends) != 0 || len(w.over) != 0 {
			t.Errorf("%d questions, %d markers unsent, %d endings kept, %d over", asked.Load(), w.unsent, len(w.ends), len(w.over))
		}
	})
}
