package console

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/storage/panics"
)

// logOffsets holds the offsets and sizes of a set of partitions.
type logOffsets struct {
	starts, ends kadm.ListedOffsets
	stable       kadm.ListedOffsets       // last stable offsets
	sizes        map[topicPartition]int64 // bytes of the largest replica
	incomplete   error                    // set if a leader did not respond
}

// topicPartition identifies a partition.
type topicPartition struct {
	Topic     string
	Partition int32
}

// runConcurrently runs the functions in parallel and joins their errors.
func runConcurrently(funcs ...func() error) error {
	errs := make([]error, len(funcs))
	var wg panics.Group
	for i, fn := range funcs {
		wg.Go(func() { errs[i] = fn() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// fetchLogOffsets queries the partitions' offsets and sizes. Results from unavailable nodes are
// omitted without an error.
func fetchLogOffsets(ctx context.Context, client *userClient, partitions kadm.TopicsSet) (l logOffsets, err error) {
	if len(partitions) == 0 {
		return l, nil // an empty request would list all topics
	}

	topics := partitions.Topics()
	err = runConcurrently(
		listInto(ctx, &l.starts, client.ListStartOffsets, topics...),
		func() (err error) {
			l.ends, err = client.ListEndOffsets(ctx, topics...)
			if silentNodes(err) != nil {
				l.incomplete = err
			}
			return ignorePartialFailure(err, len(l.ends))
		},
		listInto(ctx, &l.stable, client.ListCommittedOffsets, topics...),
		func() (err error) {
			l.sizes, err = fetchPartitionSizes(ctx, client, partitions)
			return err
		})
	return l, err
}

// fetchScanBounds queries only the start, stable and end offsets of a topic. It omits unavailable
// partitions, but fails after a timeout, which does not show that a partition is unavailable.
func fetchScanBounds(ctx context.Context, client *userClient, topic string) (logOffsets, error) {
	var l logOffsets
	err := runConcurrently(
		listInto(ctx, &l.starts, client.ListStartOffsets, topic),
		listInto(ctx, &l.ends, client.ListEndOffsets, topic),
		listInto(ctx, &l.stable, client.ListCommittedOffsets, topic))
	return l, cmp.Or(ctx.Err(), err)
}

type listOffsetsFunc = func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// listInto returns a function for runConcurrently that stores the result of list in to.
func listInto(ctx context.Context, to *kadm.ListedOffsets, list listOffsetsFunc, topics ...string) func() error {
	return func() (err error) {
		*to, err = list(ctx, topics...)
		return ignorePartialFailure(err, len(*to))
	}
}

// ignorePartialFailure discards per-broker errors if the request returned any results. It
// retains an exceeded memory limit, which the cluster status does not explain.
func ignorePartialFailure(err error, results int) error {
	if results > 0 && errors.As(err, new(*kadm.ShardErrors)) && !isTooLarge(err) {
		return nil
	}
	return err
}

func fetchPartitionSizes(
	ctx context.Context, client *userClient, partitions kadm.TopicsSet,
) (map[topicPartition]int64, error) {
	if !client.permissions.Cluster().Describe() {
		return nil, nil
	}

	dirs, err := client.DescribeAllLogDirs(ctx, partitions)
	sizes := map[topicPartition]int64{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			tp := topicPartition{Topic: p.Topic, Partition: p.Partition}
			sizes[tp] = max(sizes[tp], p.Size)
		})
	})
	return sizes, ignorePartialFailure(err, len(dirs))
}

// offsetAt returns a partition's listed offset, or -1 if it is unavailable.
func offsetAt(all kadm.ListedOffsets, tp topicPartition) int64 {
	if o, ok := all.Lookup(tp.Topic, tp.Partition); ok && o.Err == nil {
		return o.Offset
	}
	return -1
}

// logStats summarizes a partition's log. Unknown values are -1.
type logStats struct {
	Start, Stable, End int64   // log start offset, last stable offset and high watermark
	Rate               float64 // writes per second; statsFor leaves it unknown
	Size               int64   // bytes of one replica
}

func (l *logOffsets) statsFor(p topicPartition) logStats {
	stats := logStats{
		Start:  offsetAt(l.starts, p),
		Stable: offsetAt(l.stable, p),
		End:    offsetAt(l.ends, p),
		Rate:   -1,
		Size:   -1,
	}

	if size, ok := l.sizes[p]; ok {
		stats.Size = size
	}
	return stats
}

// hasLogStats is implemented by logStats and the types that embed it.
type hasLogStats interface {
	offsetCount() int64
	unstableOffsets() int64
}

// offsetCount returns the number of offsets in the log, or -1 if unknown.
func (s logStats) offsetCount() int64 {
	if s.Start < 0 || s.End < 0 {
		return -1
	}
	return s.End - s.Start
}

// unstableOffsets returns the number of offsets that open transactions hide from read_committed
// consumers.
func (s logStats) unstableOffsets() int64 {
	if s.Stable < 0 || s.End < 0 {
		return 0
	}
	return max(s.End-s.Stable, 0)
}

// add adds another partition's offsets and size. A sum is unknown if either operand is.
func (s *logStats) add(o logStats) {
	sum := func(to *int64, n int64) {
		if *to >= 0 && n >= 0 {
			*to += n
		} else {
			*to = -1
		}
	}

	sum(&s.Start, o.Start)
	sum(&s.Stable, o.Stable)
	sum(&s.End, o.End)
	sum(&s.Size, o.Size)
}

// partitionsOf returns the set of a topic's partitions.
func partitionsOf(d kadm.TopicDetail) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	set.Add(d.Topic, d.Partitions.Numbers()...)
	return set
}
