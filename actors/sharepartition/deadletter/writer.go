package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Options are what a Writer needs of the node. All functions are safe for any goroutine.
type Options struct {
	Runtime actors.Runtime
	Logger  *slog.Logger
	Context context.Context     // ends with the node
	Do      func(f func()) bool // on a goroutine of the node; false if it has stopped
	Image   func() *metadata.Image
	Setting func(name string) configdef.Value // of the brokers
	// Create makes a topic with the cluster's number of partitions and replicas. It may be there by
	// then.
	Create func(ctx context.Context, topic string, settings map[string]string) error
	// Append writes a batch to a partition, wherever that is led.
	Append func(ctx context.Context, topic string, partition int32, b batch.Batch) error
}

// Order has letters written for a group.
type Order struct {
	sharestate.Key
	// Leads reports whether the partition that the records are in is led here still. Whoever leads
	// next writes what is left.
	Leads   func() bool
	Read    Read // of that partition
	To      Destination
	Letters []sharedelivery.DeadLetter // in order, one at least
	// Lost, unless it is nil, is told why letters are given up, before done is called.
	Lost func(error)
}

// Written is how many letters there were, or were to be.
type Written struct{ Letters, Failed int64 }

// Writer writes letters. Safe for any goroutine.
type Writer struct {
	options         Options
	written, failed atomic.Int64

	mu      sync.Mutex
	waiting []*task
	busy    map[string]bool // topics that letters are being written to
}

// task is an order that is being carried out.
type task struct {
	Order
	attempts int
	done     func(upto int64)
}

const (
	// mostAtOnce bounds the memory for what letters are copies of. Each is for another topic.
	mostAtOnce = 8
	// mostBytes is what a batch of letters may have that is not a single one: it may go to another
	// node, on the lane of heartbeats.
	mostBytes = 256 << 10
	// attempts are made with pauses in between that double, about a minute and a half: as long as it
	// takes until a cluster has other leaders. Kafka makes five of them.
	attempts               = 8
	shortestPause, longest = time.Second, 30 * time.Second
	within                 = 10 * time.Second // an attempt
)

// New makes a writer.
func New(o Options) *Writer { return &Writer{options: o, busy: make(map[string]bool)} }

// Read tells how many letters there were since the node began.
func (w *Writer) Read() Written { return Written{w.written.Load(), w.failed.Load()} }

// Write carries out an order, as much of it as fits into a batch. done is told once up to which
// offset there is nothing left to write, unless the node stops before; on any goroutine. Write does
// not block.
func (w *Writer) Write(o Order, done func(upto int64)) { w.queue(&task{Order: o, done: done}) }

func (w *Writer) queue(t *task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, t)
	w.begin()
}

// begin has the first orders carried out that wait, one for each topic: one that takes no letters
// for a while holds up none for others. The caller holds mu.
func (w *Writer) begin() {
	w.waiting = slices.DeleteFunc(w.waiting, func(t *task) bool {
		if len(w.busy) == mostAtOnce || w.busy[t.To.Topic] || !w.options.Do(func() { w.work(t) }) {
			return false
		}
		w.busy[t.To.Topic] = true
		return true
	})
}

// work carries out an order, as far as that goes now.
func (w *Writer) work(t *task) {
	w.try(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.busy, t.To.Topic)
	w.begin()
}

// try makes an attempt at an order.
func (w *Writer) try(t *task) {
	if !t.Leads() {
		t.done(t.Letters[0].First)
		return
	}
	upto, err := w.attempt(t)
	switch t.attempts++; {
	case w.options.Context.Err() != nil:
	case err == nil:
		w.written.Add(count(t.Letters, upto))
		t.done(upto)
	case passes(err) && t.attempts < attempts:
		w.options.Runtime.After(min(shortestPause<<(t.attempts-1), longest), func() { w.queue(t) })
	default:
		w.giveUp(t, upto, err)
	}
}

// giveUp says where the records are whose letters there will not be.
func (w *Writer) giveUp(t *task, upto int64, err error) {
	if upto == 0 {
		upto = t.Letters[len(t.Letters)-1].Last + 1
	}
	n := count(t.Letters, upto)
	w.failed.Add(n)
	w.options.Logger.Error("dead letters could not be written: the group passes over the records, which stay where they are",
		"group", t.Group, "topic", w.name(t), "partition", t.Partition, "first", t.Letters[0].First, "last", upto-1, "letters", n, "to", t.To.Topic, "error", err)
	if t.Lost != nil {
		t.Lost(err)
	}
	t.done(upto)
}

// count is how many letters are of offsets below one.
func count(letters []sharedelivery.DeadLetter, upto int64) (n int64) {
	for _, l := range letters {
		n += max(0, min(l.Last+1, upto)-l.First)
	}
	return n
}

// passes reports whether another attempt may go better: what is not an answer of Kafka's kind is
// that a node was not reached.
func passes(err error) bool {
	var answer *protocol.Error
	return !errors.As(err, &answer) || kerr.IsRetriable(answer.Kafka)
}

// name is that of the topic that the records are in.
func (w *Writer) name(t *task) string {
	if of := w.options.Image().ByID[t.Topic]; of != nil {
		return of.Name
	}
	return fmt.Sprintf("%x", t.Topic)
}

// attempt writes letters, and returns up to where there is nothing left to do. With an error that
// is 0 for all.
func (w *Writer) attempt(t *task) (upto int64, err error) {
	ctx, cancel := w.options.Runtime.Timeout(w.options.Context, within)
	defer cancel()
	to, err := w.topic(ctx, t.To.Topic)
	if err != nil {
		return 0, err
	}
	largest := to.Settings().MaxMessageBytes
	of := w.options.Image().ByID[t.Topic]
	s := sheet{
		group: t.Group, topic: w.name(t), partition: t.Partition, now: w.options.Runtime.Now().UnixMilli(), most: min(mostBytes, largest), largest: largest,
		copies: t.To.Copy, again: of != nil && of.Settings().DeadLetters,
	}
	if s.topic == to.Name {
		return 0, protocol.Errorf(kerr.InvalidConfig, "the records are in the topic for their letters: they would come again and again")
	}
	read := t.Read
	if !s.copies && !s.again {
		read = nil
	}
	upto = s.compose(t.Letters, read)
	if len(s.records) == 0 {
		return upto + 1, protocol.Errorf(kerr.InvalidConfig, "the record was a dead letter %d times: the topics for those are read in a circle", mostTimes)
	}
	if err := w.options.Append(ctx, to.Name, t.Partition%int32(len(to.Partitions)), batch.Build(s.records)); err != nil {
		return 0, err
	}
	return upto, nil
}

// topic returns the topic that letters go to, which may have to be made.
func (w *Writer) topic(ctx context.Context, name string) (*metadata.Topic, error) {
	for made := false; ; made = true {
		t := w.options.Image().Topics[name]
		if err := refusal(name, t, w.options.Setting); err != nil {
			return nil, err
		}
		switch {
		case t != nil:
			return t, nil
		case made:
			return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q was made, and is not there yet", name)
		}
		if err := w.options.Create(ctx, name, maps.Clone(settingsOfNew)); err != nil {
			return nil, err
		}
	}
}
