package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/batch"
)

const (
	readerFetchBytes = 4 << 20
	readerBackoff    = 200 * time.Millisecond
)

// Reader reads the batches of one partition in order, across leader changes.
type Reader struct {
	Client Client
	Position
	// End is the offset at which to stop. If Committed is set, the reader omits markers and aborted
	// batches, and continues past End until it reaches the last stable offset.
	End       int64
	Committed bool
	// OnFetch, if set, receives the number of offsets by which each fetch advances.
	OnFetch func(offsets int64)

	prefetched *Fetched // the result of the next fetch; see Prefetch
	buffered   []batch.Batch
}

// Next returns the next batch that has records, or nil at the end.
func (r *Reader) Next(ctx context.Context) (batch.Batch, error) {
	for len(r.buffered) == 0 {
		if r.Offset >= r.End {
			return nil, nil
		}

		f, err := r.fetch(ctx)
		if err != nil {
			return nil, fmt.Errorf("read %s at offset %d: %w", r.Key, r.Offset, err)
		}
		if r.OnFetch != nil {
			r.OnFetch(min(f.Next, r.End) - r.Offset)
		}
		r.buffer(f)
	}

	b := r.buffered[0]
	r.buffered = r.buffered[1:]
	return b, nil
}

// fetch retries until it receives a batch, fails permanently or times out.
func (r *Reader) fetch(ctx context.Context) (Fetched, error) {
	if f := r.prefetched; f != nil {
		r.prefetched = nil
		return *f, nil
	}

	// A slow response must not be discarded, so this timeout ends only the retries. The client
	// detects an unresponsive broker.
	giveUp := time.Now().Add(RequestTimeout)

	o := FetchOptions{MaxBytes: readerFetchBytes, MaxBatchBytes: batch.MaxBytes, Committed: r.Committed}
	o.MaxWait = readerBackoff // allows for reads from tiered storage
	if r.End-r.Offset == 1 {
		o.MaxBytes = 1 // returns only the first batch
	}

	for {
		f := Fetch(ctx, r.Client.Broker(int(r.Leader)), []Position{r.Position}, o)[0]
		isPermanent := errors.Is(f.Err, ErrUnusableBatch) || errors.Is(f.Err, kerr.OffsetOutOfRange) ||
			errors.Is(f.Err, kerr.TopicAuthorizationFailed)
		if len(f.Batches) > 0 || isPermanent {
			return f, f.Err
		}

		if time.Now().After(giveUp) {
			return f, errors.Join(f.Err, context.DeadlineExceeded)
		}

		if err := backoff.Sleep(ctx, readerBackoff); err != nil {
			return f, errors.Join(f.Err, err)
		}

		layout, _ := r.Client.Layout(ctx, []string{r.Topic}) // On failure, retry with the previous leader.
		if p, err := layout.Locate(r.Key); err == nil && p.TopicID == r.TopicID {
			r.Partition = p
		}
	}
}

// Prefetch reads up to about maxBytes for each of the readers of one cluster, with one request per
// leader and isolation level. A reader that receives nothing fetches on its own in Next, which also
// reports any error. The caller must not change the positions afterward.
func Prefetch(ctx context.Context, readers []*Reader, maxBytes int) {
	type destination struct {
		leader    int32
		committed bool
	}
	groups := make(map[destination][]*Reader)
	for _, r := range readers {
		if r.Offset < r.End {
			to := destination{leader: r.Leader, committed: r.Committed}
			groups[to] = append(groups[to], r)
		}
	}

	for to, group := range groups {
		positions := make([]Position, len(group))
		for i, r := range group {
			positions[i] = r.Position
		}

		o := FetchOptions{
			MaxBytes: len(group) * maxBytes, PartitionMaxBytes: maxBytes, MaxBatchBytes: batch.MaxBytes,
			MaxWait: readerBackoff, Committed: to.committed,
		}
		for i, f := range Fetch(ctx, group[0].Client.Broker(int(to.leader)), positions, o) {
			if len(f.Batches) > 0 {
				group[i].prefetched = &f
			}
		}
	}
}

func (r *Reader) buffer(f Fetched) {
	r.Offset = f.Next
	if r.Committed {
		r.End = max(r.End, f.LastStable)
	}

	// A fetch returns the batches of aborted transactions too, and lists only the producer and
	// first offset of each transaction. That producer's batches are hidden from there until its
	// abort marker.
	slices.SortFunc(f.Aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	aborted := make(map[int64]bool)
	for b, rest, ok := batch.Next(f.Batches); ok && b.BaseOffset() < r.End; b, rest, ok = batch.Next(rest) {
		for ; len(f.Aborted) > 0 && f.Aborted[0].FirstOffset <= b.LastOffset(); f.Aborted = f.Aborted[1:] {
			aborted[f.Aborted[0].ProducerID] = true
		}
		if m, ok := b.Marker(); ok && !m.Commit {
			delete(aborted, m.ProducerID)
		}

		wasAborted := b.Transactional() && aborted[b.ProducerID()]
		hidden := r.Committed && (b.Control() || wasAborted)
		if b.Count() > 0 && !hidden {
			r.buffered = append(r.buffered, b)
		}
	}
}
