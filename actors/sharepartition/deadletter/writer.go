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
	"github.com/troupe-mq/troupe/actors/replica/logreader"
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
	Read     ReadFunc // reads the source partition
	To       Destination
	Ranges   []sharedelivery.DeadLetter // sorted and non-empty
	// OnDropped, if set, is called before done with the reason that records were dropped.
	OnDropped func(error)
}

// Stats counts written and dropped dead-letter records.
type Stats struct{ Written, Failed int64 }

// Writer writes dead-letter records. It is safe for concurrent use.
type Writer struct {
	options         Options
	written, failed atomic.Int64

	mu      sync.Mutex
	waiting []*task
	busy    map[string]bool // destination topics with a write in flight
}

// task is a Request and its retry state.
type task struct {
	Request
	attempts int
	done     func(upto int64)
}

const (
	// maxConcurrentWrites bounds the memory for copied records. Each write targets a different
	// topic.
	maxConcurrentWrites = 8
	// targetBatchBytes limits a batch with several records, because it may be forwarded on the
	// control connection that carries heartbeats.
	targetBatchBytes = 256 << 10
	// maxAttempts with exponential backoff spans about 90 seconds, enough for a leader failover.
	// Kafka uses five attempts.
	maxAttempts            = 8
	minBackoff, maxBackoff = time.Second, 30 * time.Second
	attemptTimeout         = 10 * time.Second
)

// New returns an idle Writer.
func New(o Options) *Writer { return &Writer{options: o, busy: make(map[string]bool)} }

// Stats returns the totals since the Writer was created.
func (w *Writer) Stats() Stats { return Stats{Written: w.written.Load(), Failed: w.failed.Load()} }

// Write asynchronously writes as much of o as fits in one batch. Unless the node stops first, it
// calls done once, on any goroutine, with the offset below which all records were written or
// dropped.
func (w *Writer) Write(o Request, done func(upto int64)) { w.enqueue(&task{Request: o, done: done}) }

func (w *Writer) enqueue(t *task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, t)
	w.startTasksLocked()
}

// startTasksLocked starts waiting tasks in order, at most one per topic, so that a stalled topic
// does not block the rest. The caller must hold w.mu.
func (w *Writer) startTasksLocked() {
	w.waiting = slices.DeleteFunc(w.waiting, func(t *task) bool {
		if len(w.busy) == maxConcurrentWrites || w.busy[t.To.Topic] {
			return false
		}

		started := w.options.Do(func() { w.runTask(t) })
		if started {
			w.busy[t.To.Topic] = true
		}
		return started
	})
}

// runTask performs one attempt and then starts any waiting tasks.
func (w *Writer) runTask(t *task) {
	w.attemptTask(t)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.busy, t.To.Topic)
	w.startTasksLocked()
}

// attemptTask tries the write once, then completes t, schedules a retry or drops the records.
func (w *Writer) attemptTask(t *task) {
	if !t.IsLeader() {
		// The first offset reports that nothing was written, which leaves the records to the next
		// leader.
		t.done(t.Ranges[0].First)
		return
	}

	upto, err := w.writeBatch(t)
	t.attempts++
	switch {
	case w.options.Context.Err() != nil:
		// The node is stopping, so the task is abandoned without a result.
	case err == nil:
		w.written.Add(countBelow(t.Ranges, upto))
		t.done(upto)
	case isRetriable(err) && t.attempts < maxAttempts:
		backoff := min(minBackoff<<(t.attempts-1), maxBackoff)
		w.options.Runtime.After(backoff, func() { w.enqueue(t) })
	default:
		// Giving up lets the group advance. Otherwise, an unavailable dead-letter topic would block
		// it indefinitely.
		w.dropRecords(t, upto, err)
	}
}

// dropRecords logs and counts the abandoned records below upto, or all records if upto is 0, and
// completes t.
func (w *Writer) dropRecords(t *task, upto int64, err error) {
	if upto == 0 {
		upto = t.Ranges[len(t.Ranges)-1].Last + 1
	}

	n := countBelow(t.Ranges, upto)
	w.failed.Add(n)
	w.options.Logger.Error(
		"failed to write dead-letter records; the group skips them and they remain in the source topic",
		"group", t.Group, "topic", w.sourceTopicName(t), "partition", t.Partition, "first", t.Ranges[0].First,
		"last", upto-1, "records", n, "dead_letter_topic", t.To.Topic, "error", err)

	if t.OnDropped != nil {
		t.OnDropped(err)
	}
	t.done(upto)
}

// countBelow returns the number of offsets in ranges below upto.
func countBelow(ranges []sharedelivery.DeadLetter, upto int64) (n int64) {
	for _, l := range ranges {
		n += max(0, min(l.Last+1, upto)-l.First)
	}
	return n
}

// isRetriable reports whether a retry may succeed. A non-Kafka error means that a node was
// unreachable.
func isRetriable(err error) bool {
	var kafkaErr *protocol.Error
	return !errors.As(err, &kafkaErr) || kerr.IsRetriable(kafkaErr.Kafka)
}

// sourceTopicName returns the source topic's name, or its hexadecimal ID if unknown.
func (w *Writer) sourceTopicName(t *task) string {
	if sourceTopic := w.options.Image().ByID[t.Topic]; sourceTopic != nil {
		return sourceTopic.Name
	}
	return fmt.Sprintf("%x", t.Topic)
}

// writeBatch writes one batch and returns the exclusive end offset. On error, upto bounds the
// affected records, and 0 means all.
func (w *Writer) writeBatch(t *task) (upto int64, err error) {
	ctx, cancel := w.options.Runtime.Timeout(w.options.Context, attemptTimeout)
	defer cancel()

	source := w.sourceTopicName(t)
	allowed, err := t.To.authorize(w.options.Authorizer(), source)
	if err != nil {
		return 0, err
	}
	if t.To.Copy && !allowed.copyRecords {
		w.options.Logger.Warn("omitting record contents from dead-letter records: copying is not authorized; "+
			"set the group's dead-letter settings again as a user with Read on the source topic",
			"group", t.Group, "topic", source, "dead_letter_topic", t.To.Topic)
	}

	to, err := w.ensureTopic(ctx, t.To.Topic, allowed.createTopic)
	if err != nil {
		return 0, err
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
		copyRecords: t.To.Copy && allowed.copyRecords,
		countHops:   sourceTopic != nil && sourceTopic.Settings().DeadLetters,
	}
	if builder.topic == to.Name {
		return 0, protocol.Errorf(kerr.InvalidConfig,
			"the dead-letter topic is the source topic, which would redeliver records indefinitely")
	}

	var readErr error
	read := func(offset int64) (batch.Batch, error) {
		b, err := t.Read(offset)
		readErr = err
		return b, err
	}
	needsOriginals := builder.copyRecords || builder.countHops
	if t.Read == nil || !needsOriginals {
		read = nil
	}

	upto = builder.fill(t.Ranges, read)
	if errors.Is(readErr, logreader.ErrRemote) && t.attempts+1 < maxAttempts {
		return 0, readErr // Only the last attempt omits the contents.
	}
	if len(builder.records) == 0 {
		// The first record always fits, so only the hop limit can have rejected it. Drop just that
		// record.
		return upto + 1,
			protocol.Errorf(kerr.InvalidConfig,
				"record was already forwarded between dead-letter topics %d times; the topics probably form a cycle",
				maxHops)
	}

	if builder.copyRecords { // After the append, a reader could receive a record before access to its schema.
		w.recordSource(ctx, t, source)
	}

	partition := t.Partition % int32(len(to.Partitions))
	if err := w.options.Append(ctx, to.Name, partition, batch.Build(builder.records)); err != nil {
		return 0, err
	}
	return upto, nil
}

// ensureTopic validates and returns the dead-letter topic, creating it if necessary.
func (w *Writer) ensureTopic(ctx context.Context, name string, mayCreate bool) (*metadata.Topic, error) {
	for created := false; ; created = true {
		t := w.options.Image().Topics[name]
		if err := validateDestination(name, t, w.options.Setting); err != nil {
			return nil, err
		}

		switch {
		case t != nil:
			return t, nil
		case !mayCreate:
			return nil, protocol.Errorf(kerr.TopicAuthorizationFailed,
				"dead-letter topic %q does not exist: create it, or set %s as a user with Create on it",
				name, configdef.DeadLetterTopic)
		case created:
			return nil, protocol.Errorf(kerr.UnknownTopicOrPartition,
				"topic %q was created but is not yet in the local metadata", name)
		}

		if err := w.options.Create(ctx, name, maps.Clone(newTopicSettings)); err != nil {
			return nil, err
		}
	}
}
