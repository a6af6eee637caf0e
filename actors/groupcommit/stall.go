package groupcommit

import (
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Stall describes a transaction that exceeded Options.StallThreshold.
type Stall struct {
	Writes      int
	Bytes       int64 // total size of the entry data
	QueuedBytes int64 // unwritten entry data outside this transaction
	Elapsed     time.Duration
	Ended       bool // false while the transaction is in flight
}

// UnwrittenBytes returns the size of submitted entry data that is not yet durable, including the
// transactions in flight.
func (wr *Writer) UnwrittenBytes() int64 { return wr.unwritten.Load() }

// writeTransaction writes appends to the store and calls OnStall if that is slow.
func (wr *Writer) writeTransaction(appends []storage.Append, g []Write) error {
	if wr.options.StallThreshold == 0 || wr.options.OnStall == nil {
		return wr.store.Write(appends)
	}

	begin := time.Now()
	stall := func(ended bool) {
		bytes := dataBytes(g)
		wr.options.OnStall(Stall{
			Writes:      len(g),
			Bytes:       bytes,
			QueuedBytes: wr.UnwrittenBytes() - bytes,
			Elapsed:     time.Since(begin),
			Ended:       ended,
		})
	}

	timer := time.AfterFunc(wr.options.StallThreshold,
		panics.Guard("group commit writer", wr.options.Fatal, func() { stall(false) }))
	err := wr.store.Write(appends)
	if !timer.Stop() {
		stall(true)
	}
	return err
}
