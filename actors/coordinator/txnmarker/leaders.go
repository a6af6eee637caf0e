package txnmarker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Leaders writes markers to the partitions that this node leads.
type Leaders struct {
	Image   func() *metadata.Image
	Replica func(storage.RaftGroupID) *replica.Ref
	// Offsets ends a transaction in a partition of __consumer_offsets: there the coordinator of the
	// groups has to know it.
	Offsets func(partition int32, m batch.Marker, version int8, done func(*protocol.Error))
	After   func(time.Duration, func()) actors.Timer
}

// place is that of a marker among those that were asked for.
type place struct {
	ending    int
	topic     string
	partition int32
}

func (p place) compare(q place) int {
	return cmp.Or(cmp.Compare(p.ending, q.ending), cmp.Compare(p.topic, q.topic), cmp.Compare(p.partition, q.partition))
}

// End writes the markers of transactions, and tells done once which are not committed: when all are
// or are known not to be, but no later than within. Those that take longer fail with
// REQUEST_TIMED_OUT, and are written all the same: who asks for them again waits for the same ones.
// It does not block; done must not either.
func (l Leaders) End(all []Ending, within time.Duration, done func([]Failure)) {
	w := &writing{open: make(map[place]bool), done: done}
	for i, e := range all {
		for _, t := range e.Topics {
			for _, n := range t.Partitions {
				w.open[place{i, t.Name, n}] = true
			}
		}
	}
	if len(w.open) == 0 {
		done(nil)
		return
	}
	for i, e := range all {
		for _, t := range e.Topics {
			for _, n := range t.Partitions {
				l.end(e, t.Name, n, func(err *protocol.Error) { w.outcome(place{i, t.Name, n}, err) })
			}
		}
	}
	w.sent(l.After, within)
}

// end writes one marker to one partition.
func (l Leaders) end(e Ending, topic string, n int32, done func(*protocol.Error)) {
	p := l.Image().Partition(topic, n)
	if p == nil {
		done(protocol.Errorf(kerr.UnknownTopicOrPartition, "there is no partition %d of a topic %q", n, topic))
		return
	}
	if topic == metadata.ConsumerOffsets {
		l.Offsets(n, e.Marker, e.Version, done)
		return
	}
	ref := l.Replica(p.RaftGroup)
	if ref == nil {
		done(notLed(topic, n))
		return
	}
	v := ref.View()
	if v.Role != replica.Leader {
		done(notLed(topic, n))
		return
	}
	ref.Send(&replica.EndTransaction{Marker: e.Marker, Version: e.Version, Epoch: v.Epoch, Done: done})
}

func notLed(topic string, n int32) *protocol.Error {
	return protocol.Errorf(kerr.NotLeaderForPartition, "this node does not lead %s-%d", topic, n)
}

// writing gathers what becomes of markers, from any goroutine.
type writing struct {
	mu     sync.Mutex
	open   map[place]bool // without an outcome; nil once done was told
	failed []Failure
	done   func([]Failure)
	timer  actors.Timer // nil until all markers were handed over
}

// sent has the time run from when all markers were handed over, and nothing is told before. Who is
// told that one is not committed asks for it again: were the first still to be handed over then, it
// could come after the second, and end the next transaction by version 1.
func (w *writing) sent(after func(time.Duration, func()) actors.Timer, within time.Duration) {
	w.mu.Lock()
	w.timer = after(within, w.expire)
	w.finish()
}

func (w *writing) outcome(at place, err *protocol.Error) {
	w.mu.Lock()
	if !w.open[at] {
		w.mu.Unlock()
		return
	}
	if delete(w.open, at); err != nil {
		w.fail(at, err)
	}
	w.finish()
}

// finish gives back w.mu, and tells done if every marker was handed over and has its outcome.
func (w *writing) finish() {
	last := w.timer != nil && w.open != nil && len(w.open) == 0
	if last {
		w.open = nil
		w.timer.Stop()
	}
	w.mu.Unlock()
	if last {
		w.done(w.failed)
	}
}

func (w *writing) fail(at place, err *protocol.Error) {
	w.failed = append(w.failed, Failure{at.ending, at.topic, at.partition, err.Kafka.Code, err.Error()})
}

var errSlow = protocol.Errorf(kerr.RequestTimedOut, "the marker is not committed yet: a majority of the replicas must be up")

func (w *writing) expire() {
	w.mu.Lock()
	late := w.open
	w.open = nil
	for _, at := range slices.SortedFunc(maps.Keys(late), place.compare) {
		w.fail(at, errSlow)
	}
	w.mu.Unlock()
	if late != nil {
		w.done(w.failed)
	}
}
