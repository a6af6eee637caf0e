package logreader

import (
	"context"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// NextPending returns the first pending record, as defined by package lag, at or after an offset
// within the log. Its reads are not counted as consumer reads, and none starts after ctx is done.
func (l *Log) NextPending(ctx context.Context, offset int64) (lag.Next, error) {
	uncounted := *l
	uncounted.src.Counter = nil

	search := lag.NewSearch(offset, l.HighWatermark)
	for !search.Done() {
		if err := ctx.Err(); err != nil {
			return lag.Next{}, err
		}

		page, err := uncounted.readPage(search.NextRead())
		if err != nil {
			return lag.Next{}, err
		}
		search.Add(page)
	}
	return search.Result(), nil
}

func (l *Log) readPage(r lag.Read) (page lag.Page, err error) {
	var chunks []Chunk
	var aborted []partition.Aborted
	limits := Limits{MaxBytes: int(r.MaxBytes), MinOne: true, Upto: l.HighWatermark, Class: iosched.Fetch}
	if r.Committed {
		limits.Upto = l.LastStable
		chunks, aborted, err = l.ReadCommitted(r.Offset, limits)
	} else {
		chunks, err = l.Read(r.Offset, limits)
	}

	page.Stable = l.LastStable
	ForEachBatch(chunks, func(b batch.Batch) { page.Batches = append(page.Batches, b) })
	for _, a := range aborted {
		page.Aborted = append(page.Aborted, lag.Aborted{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	return page, err
}
