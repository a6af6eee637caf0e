package measure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ConsumeWithin is how long a consumer may take for what a flood wrote.
const ConsumeWithin = 2 * time.Minute

var errNoFlood = errors.New("it reads what a flood wrote: ask for both")

// Consume reads what the last flood wrote, from the start, and counts it: as many records as were
// acknowledged, or it is no result.
func Consume(ctx context.Context, b *Bench) (*Sample, error) {
	if b.Flooded.Topic == "" {
		return nil, errNoFlood
	}
	return read(ctx, b, b.Flooded.Records, kgo.ConsumeTopics(b.Flooded.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// ConsumeEach is Consume with a client for each partition of the last flood.
func ConsumeEach(ctx context.Context, b *Bench) (*Sample, error) {
	if b.Flooded.Topic == "" {
		return nil, errNoFlood
	}
	ends, err := b.Cluster.Admin().ListEndOffsets(ctx, b.Flooded.Topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	var all sync.WaitGroup
	var records, bytes atomic.Int64
	first, begin := FirstError{}, time.Now()
	for p, end := range ends[b.Flooded.Topic] {
		all.Go(func() {
			s, err := read(ctx, b, end.Offset, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{b.Flooded.Topic: {p: kgo.NewOffset().AtStart()}}))
			if err != nil {
				first.Set(err)
				return
			}
			records.Add(s.Records)
			bytes.Add(s.Bytes)
		})
	}
	all.Wait()
	if records.Load() != b.Flooded.Records {
		first.Set(fmt.Errorf("%d records came where %d were acknowledged", records.Load(), b.Flooded.Records))
	}
	return &Sample{Records: records.Load(), Bytes: bytes.Load(), Seconds: time.Since(begin).Seconds()}, first.Get()
}

// read has a client of its own read so many records, and no more.
func read(ctx context.Context, b *Bench, records int64, what ...kgo.Opt) (*Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, ConsumeWithin)
	defer cancel()
	cl, err := b.Client(what...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	s := &Sample{}
	begin := time.Now()
	for s.Records < records {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("after %d of %d records: %w", s.Records, records, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { s.Records++; s.Bytes += int64(len(r.Value)) })
	}
	s.Seconds = time.Since(begin).Seconds()
	if s.Records != records {
		return nil, fmt.Errorf("%d records came where %d were acknowledged", s.Records, records)
	}
	return s, nil
}
