package mirror

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

const (
	// maxMissingKeys limits a verifier's memory to about 10 MiB. It resolves these keys before it
	// compares further records.
	maxMissingKeys = 1 << 18
	// A step reads more local bytes than a round can append.
	verifyReadBytes = 1 << 20
	verifyReads     = 4 * maxFetchBytes / verifyReadBytes
)

type keyDigest [16]byte

func digestOf(key []byte) keyDigest {
	sum := sha256.Sum256(key)
	return keyDigest(sum[:])
}

// verifier determines whether a mirror has missed a tombstone. It compares the copied records with
// the source. For each record that the source has since removed, the local log must have a later
// record with the same key once it has caught up.
//
// A lag alone does not show that a tombstone was missed, and stopping at every suspicious gap would
// force needless recopies. The verifier therefore works alongside the copy, one bounded step per
// round, and alternates between two activities. It compares the records below end with the source
// to collect the keys of removed records, and it searches the later local records for these keys. A
// key that remains at the end of a caught-up log stops the partition with faultStaleKey.
//
// Only the cursor's VerifyTo is durable, so a new leader starts the comparison again.
type verifier struct {
	end      int64 // the cursor's VerifyTo
	compared int64 // next offset to compare with the source
	searched int64 // next offset to search for the missing keys
	// missing contains the offsets of the removed records that have no known successor.
	missing map[keyDigest]int64
}

// verifyOnce advances the verification of one task. A verification begins once its partition has
// caught up, and each fetcher runs one at a time.
func (f *fetcher) verifyOnce(ctx context.Context, tasks []*task) {
	at := slices.IndexFunc(tasks, func(t *task) bool { return t.verifier != nil })
	if at < 0 {
		at = slices.IndexFunc(tasks, func(t *task) bool { return t.caughtUp && t.cursor().VerifyTo > 0 })
	}
	if at < 0 || tasks[at].failed {
		return
	}

	t := tasks[at]

	// The round has just committed its batches, so the task's view is outdated.
	t.view = t.ref.View()
	end := t.cursor().VerifyTo
	if end == 0 || t.cursor().Fault != 0 {
		t.verifier = nil
		return
	}

	if t.verifier == nil || t.verifier.end != end {
		t.verifier = &verifier{end: end, missing: make(map[keyDigest]int64)}
	}
	if err := f.verify(ctx, t); err != nil && !errors.Is(err, source.ErrThrottled) && !logreader.IsPending(err) {
		t.fail(fmt.Errorf("compare the copy with the source: %w", err))
	}
}

// verify performs the next step of t's verifier.
func (f *fetcher) verify(ctx context.Context, t *task) (err error) {
	v := t.verifier
	start := max(t.view.LogStart, t.cursor().SourceStart)
	v.compared = max(v.compared, start)

	switch {
	case v.compared < v.end && len(v.missing) < maxMissingKeys && v.searched <= v.compared:
		return f.compareNext(ctx, t)
	case len(v.missing) > 0:
		from := max(v.searched, v.compared)
		v.searched, err = scanCommitted(&t.view.Log, from, t.view.LastStable, v.search)
		// The source's retention also deletes records, and their successors.
		maps.DeleteFunc(v.missing, func(_ keyDigest, offset int64) bool { return offset < start })
		if len(v.missing) == 0 {
			v.searched = 0
		} else if err == nil && t.caughtUp && v.searched >= t.view.LastStable {
			f.stop(ctx, t, faultStaleKey, slices.Min(slices.Collect(maps.Values(v.missing))))
			t.verifier = nil
		}
		return err
	}

	request := t.newRequest()
	request.Cursor.VerifyTo = 0
	t.verifier = nil
	return f.commit(ctx, t.localPartition, request)
}

// compareNext compares the local records with the result of one fetch.
func (f *fetcher) compareNext(ctx context.Context, t *task) (err error) {
	v := t.verifier
	if v.compared >= t.view.LastStable {
		return nil // The records belong to a transaction that is still open.
	}

	positions := []source.Position{{Partition: t.leader, Offset: v.compared}}
	results, _ := f.fetch(ctx, positions, f.fetchOptions([]*task{t}))
	got := results[0]
	f.lastBytes += len(got.Batches)
	if got.Err != nil {
		return got.Err
	}

	remote := got.Batches
	v.compared, err = scanCommitted(&t.view.Log, v.compared, min(got.Next, v.end), func(b batch.Batch) {
		remote = v.compare(b, remote)
	})
	return err
}

// compare records the keys that the source has removed from a local batch. remote contains the
// source's batches, and the result omits those that precede local.
func (v *verifier) compare(local batch.Batch, remote []byte) []byte {
	b, rest, ok := batch.Next(remote)
	for ; ok && b.NextOffset() <= local.BaseOffset(); b, rest, ok = batch.Next(rest) {
		remote = rest
	}

	overlaps := ok && b.BaseOffset() < local.NextOffset()
	if overlaps && bytes.Equal(b.Payload(), local.Payload()) {
		v.search(local)
		return remote
	}

	var retained []int64
	if overlaps { // Compaction does not change a batch that cannot be decoded, so errors are ignored.
		_ = b.EachRecordInfo(func(r batch.RecordInfo) bool {
			retained = append(retained, r.Offset)
			return true
		})
	}

	_ = local.EachRecordInfo(func(r batch.RecordInfo) bool {
		switch _, found := slices.BinarySearch(retained, r.Offset); {
		case r.Key == nil:
			// No tombstone can apply to a record without a key.
		case found || r.Tombstone:
			delete(v.missing, digestOf(r.Key))
		default:
			v.missing[digestOf(r.Key)] = r.Offset
		}
		return true
	})
	return remote
}

// search resolves the missing keys that b supersedes.
func (v *verifier) search(b batch.Batch) {
	if len(v.missing) == 0 {
		return
	}
	_ = b.EachRecordInfo(func(r batch.RecordInfo) bool {
		if r.Key != nil {
			delete(v.missing, digestOf(r.Key))
		}
		return true
	})
}

// scanCommitted calls visit for the committed data batches in a prefix of [from, to), and returns
// the end of that prefix.
func scanCommitted(l *logreader.Log, from, to int64, visit func(batch.Batch)) (int64, error) {
	limits := logreader.Limits{MaxBytes: verifyReadBytes, MinOne: true, Upto: min(to, l.LastStable), Class: iosched.Scrub}
	for reads := 0; reads < verifyReads && from < limits.Upto; reads++ {
		chunks, aborted, err := l.ReadCommitted(from, limits)
		if err != nil {
			return from, err
		}

		from = max(from, logreader.ForEachBatch(chunks, func(b batch.Batch) {
			wasAborted := b.Transactional() && slices.ContainsFunc(aborted, func(a partition.Aborted) bool {
				return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Last
			})
			if !b.Control() && !wasAborted {
				visit(b)
			}
		}))
	}
	return from, nil
}
