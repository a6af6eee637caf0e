package migration

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/backoff"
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

// logBounds holds the leaders and the bounds of some partitions of a cluster.
type logBounds struct {
	client  source.Client
	err     error
	layout  source.Layout
	offsets map[source.Bound]source.Offsets
}

// lookUpBounds returns the log starts and the given ends of the partitions. It locates the leaders
// again, because a verification can take hours.
func (c cluster) lookUpBounds(ctx context.Context, keys []source.Key, ends ...source.Bound) logBounds {
	topics := make(map[string]bool)
	for _, k := range keys {
		topics[k.Topic] = true
	}
	b := logBounds{client: c.Client, offsets: make(map[source.Bound]source.Offsets)}
	b.layout, b.err = c.Layout(ctx, slices.Collect(maps.Keys(topics)))

	var located []source.Partition
	for _, k := range keys {
		if p, err := b.layout.Locate(k); err == nil {
			located = append(located, p)
		}
	}

	for _, bound := range append([]source.Bound{source.LogStart}, ends...) {
		if _, known := b.offsets[bound]; !known {
			b.offsets[bound] = source.ListOffsets(ctx, c, located, bound)
		}
	}
	return b
}

// reader returns a reader for a whole partition. k and end must have been looked up.
func (b logBounds) reader(k source.Key, end source.Bound) (*source.Reader, error) {
	if b.err != nil {
		return nil, b.err
	}
	p, err := b.layout.Locate(k)
	if err != nil {
		return nil, fmt.Errorf("locate %s in cluster %s: %w", k, b.layout.ClusterID, err)
	}

	first, last := b.offsets[source.LogStart][k], b.offsets[end][k]
	return &source.Reader{
		Client: b.client, Position: source.Position{Partition: p, Offset: first.Offset}, End: last.Offset,
		Committed: end == source.LastStable,
	}, errors.Join(source.Offsets{k: first}.Err(), source.Offsets{k: last}.Err())
}

// reader returns a reader for a whole partition.
func (c cluster) reader(ctx context.Context, k source.Key, end source.Bound) (*source.Reader, error) {
	return c.lookUpBounds(ctx, []source.Key{k}, end).reader(k, end)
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
		if !isTransient(err) || attempt == maxReadAttempts || backoff.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// recordCheck is the comparison of one partition's records.
type recordCheck struct {
	result    *Comparison
	status    mirror.PartitionStatus
	compacted bool

	// prepare sets the following fields.
	err           error
	origin, local *source.Reader
	sourceEnd     int64 // high watermark
}

// end returns the bound up to which c reads. Each cluster compacts on its own, so the batches of a
// correct copy can differ. A compacted topic is compared by each key's latest committed record.
func (c *recordCheck) end() source.Bound {
	if c.compacted {
		return source.LastStable
	}
	return source.HighWatermark
}

// prefetchBytes is the size of a partition that needs no request of its own.
const prefetchBytes = 128 << 10

// prepare determines the ranges of the checks and reads their first records. All checks share the
// requests.
func (v *verifier) prepare(ctx context.Context, checks ...*recordCheck) {
	var keys []source.Key
	var ends []source.Bound
	for _, c := range checks {
		keys = append(keys, c.status.Key())
		ends = append(ends, c.end())
	}
	origin := v.origin.lookUpBounds(ctx, keys, append(ends, source.HighWatermark)...)
	local := v.local.lookUpBounds(ctx, keys, ends...)

	var originReaders, localReaders []*source.Reader
	for _, c := range checks {
		c.err = c.setRange(origin, local)
		if c.err == nil && c.result.From < c.result.To {
			c.origin.OnFetch = func(offsets int64) { v.advance(0, offsets) }
			originReaders = append(originReaders, c.origin)
			localReaders = append(localReaders, c.local)
		}
	}

	runConcurrently(
		func() { source.Prefetch(ctx, originReaders, prefetchBytes) },
		func() { source.Prefetch(ctx, localReaders, prefetchBytes) },
	)
}

// setRange positions c's readers at the offsets that both clusters have.
func (c *recordCheck) setRange(origin, local logBounds) error {
	p := c.status
	whole, err := origin.reader(p.Key(), source.HighWatermark)
	if err != nil {
		return err
	}
	a, errA := origin.reader(p.Key(), c.end())
	b, errB := local.reader(p.Key(), c.end())
	if err := errors.Join(errA, errB); err != nil {
		return err
	}

	r := c.result
	r.To = min(p.End, a.End, b.End)
	r.Uncopied = max(0, whole.End-p.End)
	r.From = min(max(a.Offset, b.Offset), r.To)
	r.Deleted = max(0, r.From-a.Offset)

	a.Offset, b.Offset = r.From, r.From
	if !c.compacted {
		a.End, b.End = r.To, r.To
	}
	c.origin, c.local, c.sourceEnd = a, b, whole.End
	return nil
}

// run completes the result of a prepared check.
func (c *recordCheck) run(ctx context.Context) (err error) {
	if c.err != nil {
		return c.err
	}

	r := c.result
	switch {
	case r.From == r.To: // The clusters have no offsets in common.
		r.Records, r.Difference = 0, ""
	case c.compacted:
		r.Records, r.Difference, err = compareKeys(ctx, c.origin, c.local, r.To)
	default:
		r.Records, r.Difference, err = compareBatches(ctx, c.origin, c.local)
	}

	if c.sourceEnd < c.status.End {
		r.Difference = cmp.Or(r.Difference, fmt.Sprintf("offset %d exists only in the destination", c.sourceEnd))
	}
	if c.status.State == mirror.Stopped { // The common offsets can be equal although later records are lost.
		r.Difference = cmp.Or(r.Difference, "the partition is stopped: "+c.status.Error)
	}
	return err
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
