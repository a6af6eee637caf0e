package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
)

// execution is the state of a running Request.
type execution struct {
	Client
	Request
	out        Result // excludes Topics, which is built from counts
	counts     map[string]TopicCount
	processed  int64 // matching dead-letter records
	onProgress func(Result)

	topics                       map[string]topicMetadata
	deadLetterCache, sourceCache fetchCache
	groupOffsets                 *kadm.ShareOffsets // loaded on first use
	enforcesACLs                 *bool              // loaded on first use

	buffered []pendingRecord // all from one dead-letter partition and for one topic
	nextSend time.Time       // when the rate allows the next record
	// probed marks the dead-letter partitions with a successful write. The first record is sent
	// alone and committed immediately, because a failure that ended the previous run may recur and
	// would duplicate an entire batch each time.
	probed map[int32]bool
	// committed holds the committed offsets, and writtenAtCommit the number of records written by
	// then.
	committed       map[int32]int64
	writtenAtCommit int64
	commitFailed    bool // stops all further writes
}

// Run executes o. The result is valid even with an error, which reports a failure of the entire
// run, such as cancellation. If onProgress is not nil, it is called periodically.
func (c Client) Run(ctx context.Context, o Request, onProgress func(Result)) (Result, error) {
	r := &execution{
		Client:          c,
		Request:         o,
		onProgress:      onProgress,
		counts:          map[string]TopicCount{},
		topics:          map[string]topicMetadata{},
		committed:       map[int32]int64{},
		out:             Result{Next: map[int32]int64{}},
		deadLetterCache: fetchCache{bytes: 512 << 10},
		sourceCache:     fetchCache{bytes: 64 << 10},
		probed:          map[int32]bool{},
	}

	// Iterate backward, so that the first span of each partition determines its starting offset.
	for _, s := range slices.Backward(o.Spans) {
		r.out.Next[s.Partition] = s.From
	}

	err := r.loadProgress(ctx)
	for i, s := range o.Spans {
		if err == nil && !r.shouldStop() && !r.hasFailed(s.Partition) {
			isLast := i+1 == len(o.Spans) || o.Spans[i+1].Partition != s.Partition
			err = r.processSpan(ctx, s, isLast)
		}
	}

	// A commit failure takes precedence over cancellation.
	err = cmp.Or(r.commitOffsets(ctx), err)
	return r.snapshotResult(), err
}

func (e *execution) shouldStop() bool {
	reachedLimit := e.MaxRecords > 0 && e.processed >= e.MaxRecords
	return e.commitFailed || reachedLimit
}

func (e *execution) hasFailed(partition int32) bool {
	return slices.ContainsFunc(e.out.Failures, func(s Failure) bool { return s.Partition == partition })
}

// snapshotResult returns an independent copy of the result so far.
func (e *execution) snapshotResult() Result {
	out := e.out
	out.Next = maps.Clone(out.Next)
	out.Failures = slices.Clone(out.Failures)
	out.Topics = []TopicCount{}
	for _, name := range slices.Sorted(maps.Keys(e.counts)) {
		out.Topics = append(out.Topics, e.counts[name])
	}
	return out
}

// processSpan processes s up to the first failure. Unless s is the last span of its partition,
// buffered records may be flushed with the next span.
func (e *execution) processSpan(ctx context.Context, s Span, last bool) error {
	at := Position{Topic: e.DeadLetterTopic, Partition: s.Partition, Offset: max(s.From, e.committed[s.Partition])}
	lastReport := time.Now()
	for at.Offset < s.Upto && !e.shouldStop() && !e.hasFailed(s.Partition) && ctx.Err() == nil {
		next, more := e.processBatch(ctx, at, s.Upto)
		at.Offset = next
		if !more {
			break
		}
		if e.onProgress != nil && time.Since(lastReport) >= progressInterval {
			lastReport = time.Now()
			e.onProgress(e.snapshotResult())
		}
	}

	if at.Offset < s.Upto {
		e.flush(ctx, at)
		return ctx.Err()
	}
	if last || e.shouldStop() {
		e.flush(ctx, at)
	}
	return nil
}

// progressInterval is the interval between progress reports while reading.
const progressInterval = 250 * time.Millisecond

// processBatch processes one batch of records starting at at. It returns the first unprocessed
// offset and whether to continue.
func (e *execution) processBatch(ctx context.Context, at Position, upto int64) (next int64, more bool) {
	all, next, err := e.readDeadLetters(ctx, at, upto)
	for _, deadLetter := range all {
		if e.shouldStop() || !e.processRecord(ctx, deadLetter) {
			return deadLetter.Offset, false
		}
	}

	if err != nil {
		failedAt := Position{Topic: at.Topic, Partition: at.Partition, Offset: next}
		e.failPartition(ctx, Failure{Position: failedAt, Err: err})
	}
	return next, err == nil && next > at.Offset
}

// readDeadLetters reads a batch of dead-letter records and returns the offset at which to continue.
func (e *execution) readDeadLetters(ctx context.Context, at Position, upto int64) ([]*kgo.Record, int64, error) {
	b, err := e.batchAt(ctx, &e.deadLetterCache, at)
	if errors.Is(err, kerr.OffsetOutOfRange) { // retention may have deleted the records
		start, err := e.logStartOffset(ctx, at.Partition)
		return nil, max(at.Offset, min(start, upto)), err
	}
	if b == nil {
		return nil, at.Offset, err
	}
	return e.decodeBatch(ctx, b, at, upto)
}

// failPartition flushes the preceding records and then records s. It does nothing after
// cancellation.
func (e *execution) failPartition(ctx context.Context, s Failure) {
	if ctx.Err() == nil && e.flush(ctx, s.Position) {
		e.out.Failures = append(e.out.Failures, s)
	}
}

// Limits on per-topic state. Any producer to the dead-letter topic can choose the source topic
// names.
const maxTopics, maxTopicNameLength = 1000, 249

// processRecord republishes or counts a matching record. It returns false if the record remains
// unprocessed.
func (e *execution) processRecord(ctx context.Context, deadLetter *kgo.Record) bool {
	l, ok := deadletter.ParseOrigin(deadLetter)
	if !ok || l.Group != e.Group || len(l.Topic) > maxTopicNameLength {
		return true
	}
	if e.Matches != nil && !e.Matches(deadLetter) {
		return true
	}

	count, known := e.counts[l.Topic]
	if !known && len(e.counts) == maxTopics {
		e.failPartition(ctx, Failure{
			Position: positionOf(deadLetter),
			Err:      fmt.Errorf("dead-letter records refer to more than %d topics", maxTopics),
		})
		return false
	}

	record, err := e.buildRecord(ctx, l, deadLetter)
	if err != nil {
		e.failPartition(ctx, Failure{Position: positionOf(deadLetter), Err: err})
		return false
	}

	if record == nil {
		count.Unrecoverable++
	} else if !e.DryRun && !e.bufferRecord(ctx, positionOf(deadLetter), record) {
		return false
	}

	count.Topic = l.Topic
	count.To = cmp.Or(e.To, l.Topic)
	count.Records++
	e.counts[l.Topic] = count
	e.processed++
	return true
}

// buildRecord returns the record to republish, or nil if it is unrecoverable.
func (e *execution) buildRecord(ctx context.Context, l deadletter.Origin, deadLetter *kgo.Record) (*kgo.Record, error) {
	if err := e.checkSourceTrusted(ctx, l); err != nil {
		return nil, err
	}

	var original *kgo.Record
	var err error
	if l.HeadersOnly {
		original, err = e.readOriginal(ctx, Position{Topic: l.Topic, Partition: l.Partition, Offset: l.Offset})
	} else {
		original, err = e.verifyCopy(ctx, l, deadLetter)
	}
	if original == nil {
		return nil, err
	}

	record := deadletter.NewRedriveRecord(deadLetter, original)
	record.Topic, record.Partition = cmp.Or(e.To, l.Topic), l.Partition
	return record, nil
}

// loadProgress fetches the offsets committed by earlier runs.
func (e *execution) loadProgress(ctx context.Context) error {
	if !e.CommitProgress {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	known, err := adminclient.New(e.Kafka).FetchOffsets(ctx, deadletter.RedriveGroupID(e.Group))
	err = cmp.Or(err, known.Error())
	if err != nil {
		e.CommitProgress = false // a commit could otherwise move the offsets backward
		return fmt.Errorf("fetch committed redrive progress: %w", err)
	}

	for partition, o := range known[e.DeadLetterTopic] {
		e.committed[partition] = o.At
	}
	return nil
}

// commitOffsets commits the progress, even after cancellation, so that the next run does not write
// duplicates.
func (e *execution) commitOffsets(ctx context.Context) error {
	var done kadm.Offsets
	for partition, next := range e.out.Next {
		if next > e.committed[partition] {
			done.AddOffset(e.DeadLetterTopic, partition, next, -1)
		}
	}
	if !e.CommitProgress || e.DryRun || len(done) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.Timeout)
	defer cancel()
	if err := kadm.NewClient(e.Kafka).CommitAllOffsets(ctx, deadletter.RedriveGroupID(e.Group), done); err != nil {
		return fmt.Errorf("republished %d records but failed to commit redrive progress: %w",
			e.out.Written-e.writtenAtCommit, err)
	}

	done.Each(func(o kadm.Offset) { e.committed[o.Partition] = o.At })
	e.writtenAtCommit = e.out.Written
	return nil
}
