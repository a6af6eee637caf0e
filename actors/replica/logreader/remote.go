package logreader

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// ErrRemote is wrapped by the error of every remote read that failed or is still pending. It is
// retriable.
var ErrRemote = protocol.Errorf(kerr.KafkaStorageError, "remote records are unavailable")

var errNoObjectStore = errors.New("this node has no object store: set object.store.url")

func remoteError(cause error) error { return fmt.Errorf("%w: %w", ErrRemote, cause) }

// IsPending reports whether a read is waiting for the object store or for a repair. The replica
// notifies its watchers when the read should be repeated.
func IsPending(err error) bool {
	_, ok := errors.AsType[*remotecache.Pending](err)
	return ok || storage.IsRepairInFlight(err)
}

// LocalStart returns the first offset that is readable without the object store.
func (l *Log) LocalStart() int64 { return max(l.LogStart, l.src.Remote.LocalStart) }

// Remote returns the committed uploads. The result is immutable.
func (l *Log) Remote() remotelog.Manifest { return l.src.Remote.Manifest }

// ReadBlocking is like Read, but waits a bounded time for remote records and repairs. Actors must
// not call it.
func (l *Log) ReadBlocking(offset int64, limits Limits) (chunks []Chunk, err error) {
	limits.AwaitRepair = true
	chunks, err = l.Read(offset, limits)
	if IsPending(err) {
		// After a timeout, err describes the pending read.
		_ = l.src.Cache.Blocking(nil)(func() error {
			chunks, err = l.Read(offset, limits)
			return err
		})
	}
	return chunks, err
}

// LoadPage returns a page of the manifest. It waits a bounded time, so actors must not call it.
func (l *Log) LoadPage(page remotelog.Ref) (children remotelog.Manifest, err error) {
	if l.src.Cache == nil {
		return nil, errNoObjectStore
	}

	err = l.src.Cache.Blocking(nil)(func() (err error) {
		children, err = l.src.Cache.Page(page, remotecache.Access{})
		return err
	})
	return children, err
}

// prefetchBlocks limits the data that is loaded ahead of a consumer, in blocks and in fetches.
const prefetchBlocks = 8

// findSegment returns the remote segment that covers offset. If only the index is unavailable, it
// returns the segment with the error.
func (l *Log) findSegment(offset int64, a remotecache.Access) (remotelog.Ref, *remotelog.Index, error) {
	cache := l.src.Cache
	if cache == nil {
		return remotelog.Ref{}, nil, errNoObjectStore
	}

	segment, found, err := l.Remote().Find(offset, 0, func(page remotelog.Ref) (remotelog.Manifest, error) {
		return cache.Page(page, a)
	})
	if err != nil {
		return remotelog.Ref{}, nil, err
	}
	if !found {
		return segment, nil, fmt.Errorf("no remote segment covers offset %d", offset)
	}

	index, err := cache.Index(segment, a)
	return segment, index, err
}

// readRemote fills r from the cached blocks of one segment.
func (l *Log) readRemote(r *batchCollector) error {
	access := remotecache.Access{Waiter: l.src.Waiter}
	segment, index, err := l.findSegment(r.offset, access)
	if err != nil {
		return remoteError(err)
	}

	next := index.FindBlock(r.offset)

	// If the segment has no batch at or after the offset, an empty batch advances the consumer to
	// its end.
	if next == len(index.Blocks) {
		end := min(segment.End, r.limits.Upto)
		r.out = []Chunk{Chunk(batch.Empty(r.offset, end, l.EpochOf(r.offset)))}
	}

	access.Partial = r.limits.MaxBytes != 1 // Monitoring reads one batch and does not return.
	for more := true; more && next < len(index.Blocks); next++ {
		var data []byte
		block := index.Blocks[next]
		data, err = l.src.Cache.Block(segment, block, access)
		more = false
		if err == nil && r.addBatches(data) {
			more = r.nextReadSize() > 0
		}
		if r.next >= block.End {
			l.src.Cache.Release(segment, block)
		}
	}

	if r.limits.MaxBytes > 1 && (err == nil || IsPending(err)) {
		l.prefetch(segment, index.Blocks[next:], prefetchBlocks*int64(r.limits.MaxBytes))
	}

	// If earlier blocks supplied records, return them. The consumer's next read starts at the block
	// that failed or is still loading.
	if err != nil && len(r.out) == 0 {
		return remoteError(err)
	}

	for i, c := range r.out {
		r.out[i] = l.withLocalEpochs(c)
	}
	return nil
}

// prefetch starts loading blocks, the remainder of segment, and the data that follows, until it has
// covered maxBytes. Errors are ignored here and reported when a read reaches the data.
func (l *Log) prefetch(segment remotelog.Ref, blocks []remotelog.Block, maxBytes int64) {
	access := remotecache.Access{Prefetch: true}
	for ahead := range 2 * prefetchBlocks { // Indexes must arrive earlier than their blocks.
		if len(blocks) == 0 {
			if segment.End >= l.LocalStart() {
				return
			}

			next, index, err := l.findSegment(segment.End, access)
			isSmallAndLoading := IsPending(err) && next.End > segment.End && next.Bytes <= remotelog.BlockBytes
			if isSmallAndLoading {
				segment = next // Without concurrent index loads, each small segment costs a round trip.
				continue
			}
			if err != nil || len(index.Blocks) == 0 {
				return
			}
			segment = next
			blocks = index.Blocks
		}

		if ahead < prefetchBlocks && maxBytes > 0 {
			maxBytes -= blocks[0].Bytes
			_, _ = l.src.Cache.Block(segment, blocks[0], access)
		}
		blocks = blocks[1:]
	}
}

// withLocalEpochs returns c with this log's leader epochs. The segments of a restored topic contain
// the epochs of the source, which consumers would mistake for a truncation.
func (l *Log) withLocalEpochs(c Chunk) Chunk {
	epochOf := func(b batch.Batch) int32 { return l.EpochOf(b.LastOffset()) }
	differs := false
	ForEachBatch([]Chunk{c}, func(b batch.Batch) { differs = differs || b.LeaderEpoch() != epochOf(b) })

	if differs {
		c = bytes.Clone(c)
		ForEachBatch([]Chunk{c}, func(b batch.Batch) { b.SetLeaderEpoch(epochOf(b)) })
	}
	return c
}

// withRemoteAborted adds the overlapping aborted transactions to the result of a remote read at
// offset.
func (l *Log) withRemoteAborted(offset int64, chunks []Chunk) ([]Chunk, []partition.Aborted, error) {
	_, index, err := l.findSegment(offset, remotecache.Access{Waiter: l.src.Waiter})
	if err != nil {
		return nil, nil, remoteError(err)
	}

	var aborted []partition.Aborted
	end := ForEachBatch(chunks[len(chunks)-1:], func(batch.Batch) {})
	for _, a := range index.Aborted {
		if a.Last >= offset && a.First < end {
			aborted = append(aborted, partition.Aborted{ProducerID: a.ProducerID, First: a.First, Last: a.Last})
		}
	}
	return chunks, aborted, nil
}

// remoteScan visits the remote batches that a timestamp search selects, in offset order.
type remoteScan struct {
	log    *Log
	search *timestampSearch
	await  func(func() error) error
	// selects reports whether to descend into a page, segment or block that begins at offset start.
	selects func(start, maxTimestamp int64) bool
	visit   func(batch.Batch) error
}

func (l *Log) scanRemote(
	s *timestampSearch, selects func(start, maxTimestamp int64) bool, visit func(batch.Batch) error,
) error {
	switch {
	case l.LogStart == l.LocalStart():
		return nil
	case l.src.Cache == nil:
		return errNoObjectStore
	}

	s.releaseSlot() // A slow bucket must not delay local searches.
	scan := remoteScan{
		log:     l,
		search:  s,
		await:   l.src.Cache.Blocking(s.canceled),
		selects: selects,
		visit:   visit,
	}
	return scan.scanManifest(l.Remote())
}

func (s *remoteScan) scanManifest(m remotelog.Manifest) (err error) {
	for _, r := range m.From(s.log.LogStart) {
		switch {
		case err != nil || r.Start >= s.log.LocalStart():
			return err
		case !s.selects(r.Start, r.MaxTimestamp):
			// The search does not need this page or segment, so it is not loaded.
		case r.Level == 0:
			err = s.scanSegment(r)
		default:
			err = s.scanPage(r)
		}
	}
	return err
}

func (s *remoteScan) scanPage(page remotelog.Ref) error {
	return s.await(func() error {
		children, err := s.log.src.Cache.Page(page, remotecache.Access{})
		if err != nil {
			return err
		}
		return s.scanManifest(children)
	})
}

func (s *remoteScan) scanSegment(segment remotelog.Ref) error {
	return s.await(func() error {
		index, err := s.log.src.Cache.Index(segment, remotecache.Access{})
		for i, start := 0, segment.Start; err == nil && i < len(index.Blocks); i++ {
			block := index.Blocks[i]
			if block.End > s.log.LogStart && s.selects(start, block.MaxTimestamp) {
				err = s.await(func() error { return s.scanBlock(segment, block) })
			}
			start = block.End
		}
		return err
	})
}

func (s *remoteScan) scanBlock(segment remotelog.Ref, block remotelog.Block) error {
	data, err := s.log.src.Cache.Block(segment, block, remotecache.Access{})
	if err != nil {
		return err
	}

	err = s.search.acquireSlot()
	defer s.search.releaseSlot()
	ForEachBatch([]Chunk{data}, func(b batch.Batch) {
		if err == nil && b.NextOffset() > s.log.LogStart && !b.Control() {
			err = s.visit(b)
		}
	})
	return err
}

// findRemoteAtOrAfter returns the first remote record with a timestamp of at least ms.
func (l *Log) findRemoteAtOrAfter(ms int64, s *timestampSearch) (at TimestampOffset, found bool, err error) {
	selects := func(_, maxTimestamp int64) bool { return !found && maxTimestamp >= ms }
	err = l.scanRemote(s, selects, func(b batch.Batch) (err error) {
		if selects(0, b.MaxTimestamp()) {
			at, found, err = firstRecordAtOrAfter(b, l.LogStart, ms)
			at.Epoch = l.EpochOf(at.Offset)
		}
		return err
	})
	return at, found, err
}

// findRemoteMaxTimestamp returns the first remote record with the maximum timestamp. The stored
// maximum of a range is exact unless the range contains the log start.
func (l *Log) findRemoteMaxTimestamp(s *timestampSearch) (TimestampOffset, bool, error) {
	best := int64(math.MinInt64)
	selects := func(start, maxTimestamp int64) bool {
		if start > l.LogStart {
			best = max(best, maxTimestamp)
		}
		return maxTimestamp > best
	}
	visit := func(b batch.Batch) error {
		at, found, err := maxTimestampRecord(b, l.LogStart)
		if found {
			best = max(best, at.Timestamp)
		}
		return err
	}

	if err := l.scanRemote(s, selects, visit); err != nil {
		return TimestampOffset{}, false, err
	}
	return l.findRemoteAtOrAfter(best, s)
}
