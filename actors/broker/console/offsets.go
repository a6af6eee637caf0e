package console

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// window is over what time rates are told.
const window = time.Minute

// logs are where the logs of some topics begin and end.
type logs struct {
	starts, ends kadm.ListedOffsets
	stable       kadm.ListedOffsets // what is committed ends here
	earlier      kadm.ListedOffsets // the ends a window ago
	sizes        map[place]int64    // bytes of the largest replica
}

// place is a partition.
type place struct {
	Topic     string
	Partition int32
}

// together runs functions at the same time and returns what went wrong.
func together(each ...func() error) error {
	errs := make([]error, len(each))
	var all sync.WaitGroup
	for i, one := range each {
		all.Go(func() { errs[i] = one() })
	}
	all.Wait()
	return errors.Join(errs...)
}

// logsOf asks the leaders of some topics for all of it. What a node that is down would tell is
// missing, and no error.
func logsOf(ctx context.Context, ask *asker, of kadm.TopicsSet) (l logs, err error) {
	if len(of) == 0 {
		return l, nil // which would be all
	}
	topics := of.Topics()
	list := func(to *kadm.ListedOffsets, one func(context.Context, ...string) (kadm.ListedOffsets, error)) func() error {
		return func() (err error) {
			*to, err = one(ctx, topics...)
			return partly(err, len(*to))
		}
	}
	then := time.Now().Add(-window).UnixMilli()
	err = together(
		list(&l.starts, ask.ListStartOffsets), list(&l.ends, ask.ListEndOffsets), list(&l.stable, ask.ListCommittedOffsets),
		list(&l.earlier, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return ask.ListOffsetsAfterMilli(ctx, then, topics...)
		}),
		func() (err error) {
			l.sizes, err = sizesOf(ctx, ask, of)
			return err
		})
	return l, err
}

// partly forgives what some brokers did not answer if others did.
func partly(err error, answered int) error {
	if answered > 0 && errors.As(err, new(*kadm.ShardErrors)) {
		return nil
	}
	return err
}

func sizesOf(ctx context.Context, ask *asker, of kadm.TopicsSet) (map[place]int64, error) {
	dirs, err := ask.DescribeAllLogDirs(ctx, of)
	sizes := map[place]int64{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			at := place{p.Topic, p.Partition}
			sizes[at] = max(sizes[at], p.Size)
		})
	})
	return sizes, partly(err, len(dirs))
}

// offsetAt is a listed offset, -1 if it could not be had.
func offsetAt(all kadm.ListedOffsets, at place) int64 {
	if o, ok := all.Lookup(at.Topic, at.Partition); ok && o.Err == nil {
		return o.Offset
	}
	return -1
}

// extent is what a partition holds; what is not known is -1.
type extent struct {
	Start, Stable, End int64   // offsets
	Rate               float64 // offsets a second, over the last window
	Size               int64   // bytes of one replica
}

func (l *logs) at(p place) extent {
	e := extent{Start: offsetAt(l.starts, p), Stable: offsetAt(l.stable, p), End: offsetAt(l.ends, p), Rate: -1, Size: -1}
	if size, ok := l.sizes[p]; ok {
		e.Size = size
	}
	if then := offsetAt(l.earlier, p); then >= 0 && e.End >= 0 {
		e.Rate = float64(max(e.End-then, 0)) / window.Seconds()
	}
	return e
}

// extended is an extent, or whatever has one embedded.
type extended interface {
	offsets() int64
	held() int64
}

// offsets is how many offsets the log has; -1 if that is not known.
func (e extent) offsets() int64 {
	if e.Start < 0 || e.End < 0 {
		return -1
	}
	return e.End - e.Start
}

// held is how many offsets open transactions hold back.
func (e extent) held() int64 {
	if e.Stable < 0 || e.End < 0 {
		return 0
	}
	return max(e.End-e.Stable, 0)
}

// add counts another partition in; what is not known of one is not known of the sum.
func (e *extent) add(o extent) {
	sum := func(to *int64, n int64) {
		if *to >= 0 && n >= 0 {
			*to += n
		} else {
			*to = -1
		}
	}
	sum(&e.Start, o.Start)
	sum(&e.Stable, o.Stable)
	sum(&e.End, o.End)
	sum(&e.Size, o.Size)
	if e.Rate >= 0 && o.Rate >= 0 {
		e.Rate += o.Rate
	} else {
		e.Rate = -1
	}
}

// partitionsOf are those of a topic.
func partitionsOf(d kadm.TopicDetail) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	set.Add(d.Topic, d.Partitions.Numbers()...)
	return set
}
