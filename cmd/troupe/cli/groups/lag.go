package groups

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// LagRow contains a group's offsets and lag for one partition.
type LagRow struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Committed  *int64   `json:"committed"` // nil if no offset is committed
	End        *int64   `json:"end"`       // nil if the partition has no leader
	Lag        *int64   `json:"lag"`       // in offsets
	LagSeconds *float64 `json:"lag_seconds"`
	Member     string   `json:"member"`
	Start      *int64   `json:"start" table:"-"`
	Epoch      *int32   `json:"committed_leader_epoch" table:"-"` // nil if unknown
}

// maxTimeLagPartitions limits the number of partitions fetched to compute time lag.
const maxTimeLagPartitions = 256

// AddLag adds to g the lag of each partition that has a committed offset or is assigned to a
// member.
func AddLag(ctx context.Context, s *cli.Session, g *GroupDescription, withTimeLag bool) error {
	if err := AddPositions(ctx, s, g); err != nil {
		return err
	}
	b, err := records.ListBounds(ctx, s, false, topicsOfRows(g.Partitions)...)
	if err != nil {
		return err
	}
	for i := range g.Partitions {
		r := &g.Partitions[i]
		r.Start = cli.LookupOffset(b.Starts, r.Topic, r.Partition)
		r.End = cli.LookupOffset(b.Ends, r.Topic, r.Partition)
		if from := cmp.Or(r.Committed, r.Start); from != nil && r.End != nil {
			lag := g.partitionLag(r.Topic, r.Partition, *from, *r.End)
			r.Lag, g.Lag = &lag, g.Lag+lag
		}
	}
	if withTimeLag {
		return AddTimeLag(ctx, s, g.Partitions)
	}
	return nil
}

// topicsOfRows returns the distinct topics of rows, which must be sorted.
func topicsOfRows(rows []LagRow) (topics []string) {
	for _, r := range rows {
		topics = append(topics, r.Topic)
	}
	return slices.Compact(topics)
}

// AddPositions is like AddLag, but sets only the committed offsets and members. It does not contact
// the partition leaders.
func AddPositions(ctx context.Context, s *cli.Session, g *GroupDescription) error {
	committed, err := fetchCommitted(ctx, s, g)
	if err != nil {
		return err
	}
	add := func(topic string, partition int32) {
		row := LagRow{Topic: topic, Partition: partition, Member: g.assigned[topic][partition]}
		if c, ok := committed.Lookup(topic, partition); ok && c.Err == nil && c.At >= 0 {
			row.Committed = &c.At
			if c.LeaderEpoch >= 0 {
				row.Epoch = &c.LeaderEpoch
			}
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
	return nil
}

// AddTimeLag sets each row's time lag to the age of the first unconsumed record. It leaves the
// field nil if that record cannot be read.
func AddTimeLag(ctx context.Context, s *cli.Session, rows []LagRow) error {
	var details kadm.TopicDetails
	remaining := maxTimeLagPartitions
	for i := range rows {
		r := &rows[i]
		if r.Lag == nil || *r.Lag == 0 || r.Start == nil || remaining == 0 {
			if r.Lag != nil && *r.Lag == 0 {
				r.LagSeconds = new(float64)
			}
			continue
		}
		if details == nil {
			var err error
			if details, err = s.DescribeTopics(ctx, topicsOfRows(rows)...); err != nil {
				return err
			}
		}
		remaining--
		d := details[r.Topic]
		if at := firstRecordTime(ctx, s, d, d.Partitions[r.Partition], max(*cmp.Or(r.Committed, r.Start), *r.Start),
			*r.End); !at.IsZero() {
			seconds := max(time.Since(at).Round(100*time.Millisecond).Seconds(), 0)
			r.LagSeconds = &seconds
		}
	}
	return nil
}

// firstRecordTime returns the timestamp of the first record at or after offset, or the zero time if
// none can be read.
func firstRecordTime(
	ctx context.Context, s *cli.Session, d kadm.TopicDetail, p kadm.PartitionDetail, offset, end int64,
) time.Time {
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
