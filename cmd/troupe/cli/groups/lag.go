package groups

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// LagRow is how far a group has read a partition.
type LagRow struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Committed *int64   `json:"committed"` // nil: nothing
	End       *int64   `json:"end"`       // nil: nobody leads it
	Lag       *int64   `json:"lag"`       // offsets
	Behind    *float64 `json:"behind_seconds"`
	Member    string   `json:"member"`
	Start     *int64   `json:"start" table:"-"`
	Epoch     *int32   `json:"committed_leader_epoch" table:"-"` // nil: not told
}

// timesOf is for how many partitions records are read to tell since when they are behind.
const timesOf = 256

// AddLag tells for all partitions that the group has committed or is given how far behind it is.
func AddLag(ctx context.Context, s *cli.Session, g *GroupDescription, times bool) error {
	committed, err := committed(ctx, s, g)
	if err != nil {
		return err
	}
	topics := slices.Sorted(maps.Keys(committed))
	for topic := range g.assigned {
		if !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	b, err := records.ListBounds(ctx, s, false, topics...)
	if err != nil {
		return err
	}
	add := func(topic string, partition int32) {
		row := LagRow{Topic: topic, Partition: partition, Start: cli.LookupOffset(b.Starts, topic, partition), End: cli.LookupOffset(b.Ends, topic, partition), Member: g.assigned[topic][partition]}
		if c, ok := committed.Lookup(topic, partition); ok && c.Err == nil && c.At >= 0 {
			row.Committed = &c.At
			if c.LeaderEpoch >= 0 {
				row.Epoch = &c.LeaderEpoch
			}
		}
		if from := cmp.Or(row.Committed, row.Start); from != nil && row.End != nil {
			lag := g.lagOf(topic, partition, *from, *row.End)
			row.Lag, g.Lag = &lag, g.Lag+lag
		}
		g.Partitions = append(g.Partitions, row)
	}
	committed.Each(func(o kadm.OffsetResponse) { add(o.Topic, o.Partition) })
	for topic, partitions := range g.assigned {
		for p := range partitions {
			if _, known := committed.Lookup(topic, p); !known {
				add(topic, p)
			}
		}
	}
	slices.SortFunc(g.Partitions, func(a, b LagRow) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	if times {
		return addTimes(ctx, s, g.Partitions, topics)
	}
	return nil
}

// addTimes reads the first record that the group has not committed in each partition: its age is
// how long the group is behind. Where there is none to read it is not told.
func addTimes(ctx context.Context, s *cli.Session, rows []LagRow, topics []string) error {
	var details kadm.TopicDetails
	left := timesOf
	for i := range rows {
		r := &rows[i]
		if r.Lag == nil || *r.Lag == 0 || left == 0 {
			if r.Lag != nil && *r.Lag == 0 {
				r.Behind = new(float64)
			}
			continue
		}
		if details == nil {
			var err error
			if details, err = s.DescribeTopics(ctx, topics...); err != nil {
				return err
			}
		}
		left--
		d := details[r.Topic]
		if at := oldest(ctx, s, d, d.Partitions[r.Partition], max(*cmp.Or(r.Committed, r.Start), *r.Start), *r.End); !at.IsZero() {
			seconds := max(time.Since(at).Round(100*time.Millisecond).Seconds(), 0)
			r.Behind = &seconds
		}
	}
	return nil
}

// oldest is the time of the first record from an offset on; zero if none could be read.
func oldest(ctx context.Context, s *cli.Session, d kadm.TopicDetail, p kadm.PartitionDetail, offset, end int64) time.Time {
	for p.Leader >= 0 && offset < end {
		records, next, err := records.Peek(ctx, s, p, d.ID, offset)
		switch {
		case err != nil || len(records) == 0 && next <= offset:
			return time.Time{}
		case len(records) > 0:
			return records[0].Timestamp
		}
		offset = next
	}
	return time.Time{}
}
