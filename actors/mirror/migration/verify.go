package migration

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Comparison is the result of verifying one partition.
type Comparison struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From and To delimit the compared offsets. Uncopied counts the source offsets after the
	// mirror's end.
	From     int64 `json:"from"`
	To       int64 `json:"to"`
	Uncopied int64 `json:"uncopied"`
	// Deleted counts the source offsets before From. The destination has deleted them, usually by
	// retention.
	Deleted int64 `json:"deleted"`
	// Records counts the compared records or, in a compacted topic, keys.
	Records int64 `json:"records"`
	// Difference describes the first difference, or is empty.
	Difference string `json:"difference,omitempty"`
}

// cluster is a client whose cluster ID has been checked.
type cluster struct {
	source.Client
	layout source.Layout
}

func openCluster(ctx context.Context, c source.Client, role, id string) (cluster, error) {
	layout, err := c.Layout(ctx, nil)
	if err == nil && layout.ClusterID != id {
		err = fmt.Errorf("the brokers have the cluster ID %q, expected %q", layout.ClusterID, id)
	}
	if err != nil {
		return cluster{}, fmt.Errorf("connect to the %s: %w", role, err)
	}
	return cluster{Client: c, layout: layout}, nil
}

// reader returns a reader for a whole partition. It locates the leader again, because a
// verification can take hours.
func (c cluster) reader(ctx context.Context, k source.Key, end source.Bound) (*source.Reader, error) {
	layout, err := c.Layout(ctx, []string{k.Topic})
	if err != nil {
		return nil, err
	}
	p, err := layout.Locate(k)
	if err != nil {
		return nil, fmt.Errorf("locate %s in cluster %s: %w", k, layout.ClusterID, err)
	}

	starts := source.ListOffsets(ctx, c, []source.Partition{p}, source.LogStart)
	ends := source.ListOffsets(ctx, c, []source.Partition{p}, end)
	return &source.Reader{
		Client: c.Client, Position: source.Position{Partition: p, Offset: starts[k].Offset}, End: ends[k].Offset,
		Committed: end == source.LastStable,
	}, errors.Join(starts.Err(), ends.Err())
}

const maxReadAttempts = 10

func isTransient(err error) bool {
	return kerr.IsRetriable(err) || errors.Is(err, kerr.OffsetOutOfRange) ||
		errors.Is(err, kerr.FencedLeaderEpoch) || errors.As(err, new(*net.OpError))
}

// retryRead restarts a read that an election or retention interrupted.
func retryRead(ctx context.Context, read func() error) error {
	for attempt := 1; ; attempt++ {
		err := read()
		if !isTransient(err) || attempt == maxReadAttempts {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Second):
		}
	}
}

func (v *verifier) compareRecords(ctx context.Context, p mirror.PartitionStatus, compacted bool) (Comparison, error) {
	origin, local := v.origin, v.local
	c := Comparison{Topic: p.Topic, Partition: p.Partition}
	if p.State == mirror.Unavailable {
		return c, fmt.Errorf("%s has no leader in the destination", p.Key())
	}

	whole, err := origin.reader(ctx, p.Key(), source.HighWatermark)
	if err != nil {
		return c, err
	}

	// Each cluster compacts on its own, so the batches of a correct copy can differ. A compacted
	// topic is compared by the latest committed record of each key.
	bound := source.HighWatermark
	if compacted {
		bound = source.LastStable
	}
	a, errA := origin.reader(ctx, p.Key(), bound)
	b, errB := local.reader(ctx, p.Key(), bound)
	if err := errors.Join(errA, errB); err != nil {
		return c, err
	}

	c.To = min(p.End, a.End, b.End)
	c.Uncopied = max(0, whole.End-p.End)
	c.From = min(max(a.Offset, b.Offset), c.To)
	c.Deleted = max(0, c.From-a.Offset)

	a.OnFetch = func(offsets int64) { v.advance(0, offsets) }
	a.Offset, b.Offset = c.From, c.From
	switch {
	case c.From == c.To:
		// The clusters have no offsets in common.
	case compacted:
		c.Records, c.Difference, err = compareKeys(ctx, a, b, c.To)
	default:
		a.End, b.End = c.To, c.To
		c.Records, c.Difference, err = compareBatches(ctx, a, b)
	}

	if whole.End < p.End {
		c.Difference = cmp.Or(c.Difference, fmt.Sprintf("offset %d exists only in the destination", whole.End))
	}
	if p.State == mirror.Stopped { // The common offsets can be equal although later records are lost.
		c.Difference = cmp.Or(c.Difference, "the partition is stopped: "+p.Error)
	}
	return c, err
}

// compareBatches relies on the readers to validate each checksum, which covers all fields except
// the base offset and the leader epoch.
func compareBatches(ctx context.Context, origin, local *source.Reader) (compared int64, difference string, err error) {
	for start := origin.Offset; ; {
		a, errA := origin.Next(ctx)
		b, errB := local.Next(ctx)
		switch err := errors.Join(errA, errB); {
		case err != nil || (a == nil && b == nil):
			return compared, "", err
		case b == nil || (a != nil && a.BaseOffset() < b.BaseOffset()):
			return compared, fmt.Sprintf("offset %d exists only in the source", a.BaseOffset()), nil
		case a == nil || b.BaseOffset() < a.BaseOffset():
			return compared, fmt.Sprintf("offset %d exists only in the destination", b.BaseOffset()), nil
		case a.CRC() != b.CRC() || len(a) != len(b):
			return compared, fmt.Sprintf(
				"the batch at offset %d has checksum %08x in the source and %08x in the destination",
				a.BaseOffset(), a.CRC(), b.CRC()), nil
		case !a.Control(): // The first batch can begin before the log start.
			compared += min(int64(a.Count()), a.NextOffset()-start)
		}
	}
}

type keyDigest [16]byte

// latestRecord identifies the latest record of a key.
type latestRecord struct {
	offset   int64
	checksum uint64
}

// compareKeys ignores keys written at or after end, because compaction may have removed their
// earlier records.
func compareKeys(
	ctx context.Context, origin, local *source.Reader, end int64,
) (compared int64, difference string, err error) {
	a, errA := latestRecords(ctx, origin, end)
	b, errB := latestRecords(ctx, local, end)
	if err := errors.Join(errA, errB); err != nil {
		return compared, "", err
	}

	for _, record := range a {
		if record.offset < end {
			compared++
		}
	}

	first := end
	for _, side := range []map[keyDigest]latestRecord{a, b} {
		for key := range side {
			if a[key] != b[key] {
				first = min(first, max(a[key].offset, b[key].offset))
			}
		}
	}

	if first == end {
		return compared, "", nil
	}
	return compared, fmt.Sprintf("the clusters have different latest records for the key at offset %d", first), nil
}

// latestRecords omits the keys whose latest record is a tombstone below end.
func latestRecords(ctx context.Context, r *source.Reader, end int64) (map[keyDigest]latestRecord, error) {
	latest := make(map[keyDigest]latestRecord)
	start := r.Offset
	return latest, eachBatch(ctx, r, func(b batch.Batch) error {
		return b.Each(func(record batch.Record) bool {
			digest := sha256.Sum256(record.Key)
			switch key := keyDigest(digest[:]); {
			case record.Key == nil || record.Offset < start:
				// A record without a key is not compared, and the first batch can begin before the
				// compared range.
			case record.Value == nil && record.Offset < end:
				delete(latest, key)
			default:
				h := fnv.New64a()
				fmt.Fprintf(h, "%d %q %s", record.Timestamp, record.Headers, record.Value)
				latest[key] = latestRecord{offset: record.Offset, checksum: h.Sum64()}
			}
			return true
		})
	})
}
