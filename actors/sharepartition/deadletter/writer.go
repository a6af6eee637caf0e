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
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Options holds a Writer's dependencies. All functions must be safe for concurrent use.
type Options struct {
	Runtime actors.Runtime
	Logger  *slog.Logger
	Context context.Context     // canceled when the node stops
	Do      func(f func()) bool // runs f on a node goroutine; returns false after shutdown
	Image   func() *metadata.Image
	Setting func(name string) configdef.Value // returns a broker setting
	// SyncMetadata blocks until Image includes all committed changes.
	SyncMetadata func() error
	// Authorizer returns the current authorizer.
	Authorizer func() authz.Authorizer
	// Create creates a topic with the default partition count and replication factor. The topic may
	// already exist.
	Create func(ctx context.Context, topic string, settings map[string]string) error
	// Submit commits a metadata command.
	Submit func(context.Context, metadata.Command) (metadata.Result, error)
	// Append writes a batch to a partition's local or remote leader.
	Append func(ctx context.Context, topic string, partition int32, b batch.Batch) error
}

// Request describes the dead-letter records to write for a share partition.
type Request struct {
	sharestate.Key
	// IsLeader reports whether this node still leads the source partition. If not, the next leader
	// writes the remaining records.
	IsLeader func() bool
	Read     ReadFunc                   // reads the source partition
	LogStart int64                      // the source records below this offset are deleted
	Ranges   []sharedelivery.DeadLetter // sorted and non-empty
}

// Result is the outcome of a Request.
type Result struct {
	// Upto is the offset below which all records were written or dropped. The caller must retain the
	// other records and submit them again.
	Upto int64
	// Dropped is the reason that the records below Upto have no dead letter, or nil.
	Dropped error
	// Err is the reason that the attempt failed, or nil. The caller should delay the next attempt.
	Err error
}

// Stats counts written and dropped dead-letter records.
type Stats struct{ Written, Dropped int64 }

// Writer writes dead-letter records. It is safe for concurrent use.
type Writer struct {
	options          Options
	written, dropped atomic.Int64

	mu      sync.Mutex
	waiting []*task
	busy    map[string]bool // destination topics with a write in flight
}

// task is a submitted Request.
type task struct {
	Request
	queue string      // the group's dead-letter topic at submission; the key in Writer.busy
	to    Destination // as of the start of the attempt
	done  func(Result)
}

const (
	// maxConcurrentWrites bounds the memory for copied records. Each write targets a different
	// topic.
	maxConcurrentWrites = 8
	// targetBatchBytes limits a batch with several records, because it may be forwarded on the
	// control connection that carries heartbeats.
	targetBatchBytes = 256 << 10
	attemptTimeout   = 10 * time.Second
)

// New returns an idle Writer.
func New(o Options) *Writer { return &Writer{options: o, busy: make(map[string]bool)} }

// Stats returns the totals since the Writer was created.
func (w *Writer) Stats() Stats { return Stats{Written: w.written.Load(), Dropped: w.dropped.Load()} }

// Write makes one asynchronous attempt to write as much of r as fits in one batch to the group's
// dead-letter topic. Unless the node stops first, it calls done once, on any goroutine.
func (w *Writer) Write(r Request, done func(Result)) {
	t := &task{Request: r, queue: DestinationOf(w.options.Image(), r.Group).Topic, done: done}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, t)
	w.startTasksLocked()
}

// startTasksLocked starts waiting tasks in order, at most one per topic, so that a stalled topic
// does not block the rest. The caller must hold w.mu.
func (w *Writer) startTasksLocked() {
	w.waiting = slices.DeleteFunc(w.waiting, func(t *task) bool {
		if len(w.busy) == maxConcurrentWrites || w.busy[t.queue] {
			return false
		}

		started := w.options.Do(func() { w.runTask(t) })
		if started {
			w.busy[t.queue] = true
		}
		return started
	})
}

// runTask completes t and then starts any waiting tasks.
func (w *Writer) runTask(t *task) {
	result := w.attempt(t)
	if w.options.Context.Err() == nil {
		t.done(result)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.busy, t.queue)
	w.startTasksLocked()
}

// attempt tries the write once.
func (w *Writer) attempt(t *task) Result {
	first := t.Ranges[0].First
	if !t.IsLeader() {
		return Result{Upto: first} // The next leader writes the records.
	}

	result, err := w.writeBatch(t)
	if err != nil {
		return Result{Upto: first, Err: err}
	}

	n := countBelow(t.Ranges, result.Upto)
	if result.Dropped == nil {
		w.written.Add(n)
		return result
	}

	w.dropped.Add(n)
	w.options.Logger.Error("skipping records without a dead letter; they remain in the source topic",
		"group", t.Group, "topic", w.sourceTopicName(t), "partition", t.Partition, "first", first,
		"last", result.Upto-1, "records", n, "dead_letter_topic", t.to.Topic, "error", result.Dropped)
	return result
}

// countBelow returns the number of offsets in ranges below upto.
func countBelow(ranges []sharedelivery.DeadLetter, upto int64) (n int64) {
	for _, l := range ranges {
		n += max(0, min(l.Last+1, upto)-l.First)
	}
	return n
}

// sourceTopicName returns the source topic's name, or its hexadecimal ID if unknown.
func (w *Writer) sourceTopicName(t *task) string {
	if sourceTopic := w.options.Image().ByID[t.Topic]; sourceTopic != nil {
		return sourceTopic.Name
	}
	return fmt.Sprintf("%x", t.Topic)
}

// The only reasons to drop a record. Either the operator wants no dead letters, or the record is
// already in a dead-letter topic.
var (
	errNotConfigured = errors.New("the group no longer has a dead-letter topic")
	errSameTopic     = errors.New(
		"the dead-letter topic is the source topic, which would redeliver records indefinitely")
	errTooManyHops = fmt.Errorf(
		"record was already forwarded between dead-letter topics %d times; the topics probably form a cycle", maxHops)
)

// currentDestination returns the group's dead-letter configuration. Its absence drops records, so
// that is confirmed with the metadata quorum: a new leader's image may predate the setting.
func (w *Writer) currentDestination(group string) (Destination, error) {
	if to := DestinationOf(w.options.Image(), group); to.Topic != "" {
		return to, nil
	}
	if err := w.options.SyncMetadata(); err != nil {
		return Destination{}, err
	}
	return DestinationOf(w.options.Image(), group), nil
}

// writeBatch writes one batch, or drops the leading records. After an error, all records are still
// pending.
func (w *Writer) writeBatch(t *task) (_ Result, err error) {
	if t.to, err = w.currentDestination(t.Group); err != nil {
		return Result{}, err
	}

	end := t.Ranges[len(t.Ranges)-1].Last + 1
	if t.to.Topic == "" {
		return Result{Upto: end, Dropped: errNotConfigured}, nil
	}

	source := w.sourceTopicName(t)
	allowed, err := t.to.authorize(w.options.Authorizer(), source)
	if err != nil {
		return Result{}, err
	}

	ctx, cancel := w.options.Runtime.Timeout(w.options.Context, attemptTimeout)
	defer cancel()
	to, err := w.ensureTopic(ctx, t.Group, t.to.Topic, allowed.createTopic)
	if err != nil {
		return Result{}, err
	}
	if to.Name == source {
		return Result{Upto: end, Dropped: errSameTopic}, nil
	}

	maxBytes := to.Settings().MaxMessageBytes
	sourceTopic := w.options.Image().ByID[t.Topic]
	builder := batchBuilder{
		group:       t.Group,
		topic:       source,
		partition:   t.Partition,
		now:         w.options.Runtime.Now().UnixMilli(),
		targetBytes: min(targetBatchBytes, maxBytes),
		maxBytes:    maxBytes,
		copyRecords: t.to.Copy && allowed.copyRecords,
		countHops:   sourceTopic != nil && sourceTopic.Settings().DeadLetters,
	}
	upto, err := builder.fill(t.Request)
	if err != nil {
		return Result{}, fmt.Errorf("read the source records: %w", err)
	}
	if len(builder.records) == 0 {
		// The first record always fits, so only the hop limit can have rejected it. Drop just that
		// record.
		return Result{Upto: upto + 1, Dropped: errTooManyHops}, nil
	}

	if builder.copyRecords { // After the append, a reader could receive a record before access to its schema.
		w.recordSource(ctx, t, source)
	}

	partition := t.Partition % int32(len(to.Partitions))
	if err := w.options.Append(ctx, to.Name, partition, batch.Build(builder.records)); err != nil {
		return Result{}, fmt.Errorf("append to %s-%d: %w", to.Name, partition, err)
	}

	if t.to.Copy && !allowed.copyRecords {
		w.options.Logger.Warn("omitting record contents from dead-letter records: copying is not authorized; "+
			"set the group's dead-letter settings again as a user with Read on the source topic",
			"group", t.Group, "topic", source, "dead_letter_topic", t.to.Topic)
	}
	return Result{Upto: upto}, nil
}

// ensureTopic validates and returns the dead-letter topic, creating it if necessary.
func (w *Writer) ensureTopic(ctx context.Context, group, name string, mayCreate bool) (*metadata.Topic, error) {
	for created := false; ; created = true {
		t := w.options.Image().Topics[name]
		if err := validateDestination(group, name, t, mayCreate, w.options.Setting); err != nil {
			return nil, err
		}

		switch {
		case t != nil:
			return t, nil
		case created:
			return nil, protocol.Errorf(kerr.UnknownTopicOrPartition,
				"topic %q was created but is not yet in the local metadata", name)
		}

		if err := w.options.Create(ctx, name, maps.Clone(newTopicSettings)); err != nil {
			return nil, err
		}
	}
}
