package txnmgr

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// A transaction with thousands of partitions asks few questions, and everybody is told the outcome
// of his own.
func TestJoinsGoTogether(t *testing.T) {
	const partitions = 10_000
	var sizes []int
	var pending []func(*kerr.Error)
	g := gatherer{by: map[producing]*gathering{}}
	g.ask = func(all []joining, done func(*kerr.Error)) {
		sizes, pending = append(sizes, len(all)), append(pending, done)
	}
	told := map[int32]*kerr.Error{}
	for p := range int32(partitions) {
		g.join(joining{txn.Join{TransactionalID: "a", Topic: "t", Partition: p}, func(err *kerr.Error) { told[p] = err }})
	}
	other := 0
	g.join(joining{txn.Join{TransactionalID: "a", ProducerEpoch: 1}, func(*kerr.Error) { other++ }})
	if want := []int{1, 1, 1, 1, 1}; !slices.Equal(sizes, want) {
		t.Fatalf("asked for %v, want %v: no other transaction waits", sizes, want)
	}
	for i := 0; i < len(pending); i++ {
		err := kerr.ProducerFenced
		if i < 2 {
			err = nil
		}
		pending[i](err)
	}
	if len(sizes) != 6 || sizes[5] != partitions-mostJoins {
		t.Errorf("asked for %v", sizes)
	}
	if len(told) != partitions || told[1] != nil || told[2] != kerr.ProducerFenced || other != 1 {
		t.Errorf("%d were told; %v, %v; %d", len(told), told[1], told[2], other)
	}
	if len(g.by) != 0 {
		t.Errorf("%d transactions are remembered", len(g.by))
	}
}

// The joins of one request are one question. Those that never come are not waited for long.
func TestJoinsOfARequestAreOneQuestion(t *testing.T) {
	for _, c := range []struct {
		name           string
		among, come    int
		atOnce, inTime []int
	}{
		{"alone", 1, 1, []int{1}, []int{1}},
		{"all come", 5, 5, []int{5}, []int{5}},
		{"one is refused", 5, 4, nil, []int{4}},
		{"a second request", 3, 5, []int{3}, []int{3, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var sizes []int
			var timers []func()
			g, told := gatherer{by: map[producing]*gathering{}}, 0
			g.ask = func(all []joining, done func(*kerr.Error)) { sizes = append(sizes, len(all)); done(nil) }
			g.after = func(_ time.Duration, f func()) actors.Timer { timers = append(timers, f); return unstoppable{} }
			for p := range c.come {
				g.join(joining{txn.Join{TransactionalID: "a", Partition: int32(p), Among: c.among}, func(*kerr.Error) { told++ }})
			}
			if !slices.Equal(sizes, c.atOnce) {
				t.Errorf("asked at once for %v, want %v", sizes, c.atOnce)
			}
			for _, fire := range timers {
				fire()
			}
			if !slices.Equal(sizes, c.inTime) || told != c.come || len(g.by) != 0 {
				t.Errorf("asked for %v, want %v; %d were told; %d transactions are remembered", sizes, c.inTime, told, len(g.by))
			}
		})
	}
}

// unstoppable is a timer that is always stopped too late.
type unstoppable struct{ actors.Timer }

func (unstoppable) Stop() bool { return false }
