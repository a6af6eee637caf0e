package groups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// LagRow contains a group's offsets and lag for one partition.
type LagRow struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Committed  *int64   `json:"committed"` // nil if no offset is committed
	End        *int64   `json:"end"`       // nil if the partition has no leader
	Lag        *int64   `json:"lag"`       // in offsets, excluding those before Start
	LagSeconds *float64 `json:"lag_seconds"`
	Member     string   `json:"member"`
	Start      *int64   `json:"start" table:"-"`
	Epoch      *int32   `json:"committed_leader_epoch" table:"-"` // nil if unknown
}

// maxTimeLagPartitions limits the number of partitions fetched to compute time lag.
const maxTimeLagPartitions = 256

// loadLag returns the lag of each partition that has a committed offset or is assigned to a member.
func loadLag(ctx context.Context, s *cli.Session, g *adminclient.Group, withTimeLag bool) ([]LagRow, error) {
	if err := s.Admin.LoadCommitted(ctx, g); err != nil {
		return nil, err
	}
	rows := []LagRow{}
	for _, p := range g.Progress() {
		row := LagRow{Topic: p.Topic, Partition: p.Partition, Member: p.Members}
		if p.Committed >= 0 {
			row.Committed = &p.Committed
		}
		if p.LeaderEpoch >= 0 {
			row.Epoch = &p.LeaderEpoch
		}
		rows = append(rows, row)
	}
	b, err := s.Admin.ListBounds(ctx, false, topicsOfRows(rows)...)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		r := &rows[i]
		r.Start = cli.LookupOffset(b.Starts, r.Topic, r.Partition)
		r.End = cli.LookupOffset(b.Ends, r.Topic, r.Partition)
		if from := cmp.Or(r.Committed, r.Start); from != nil && r.End != nil {
			r.Lag = new(max(*r.End-max(*from, *cmp.Or(r.Start, from)), 0))
			// The broker's value for a share group excludes completed records after the start offset.
			if o, ok := g.ShareOffsets[r.Topic][r.Partition]; ok && o.Err == nil && o.Lag >= 0 {
				r.Lag = &o.Lag
			}
		}
	}
	if withTimeLag {
		err = AddTimeLag(ctx, s, rows)
	}
	return rows, err
}

// topicsOfRows returns the distinct topics of rows, which must be sorted.
func topicsOfRows(rows []LagRow) (topics []string) {
	for _, r := range rows {
		topics = append(topics, r.Topic)
	}
	return slices.Compact(topics)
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
		from := max(*cmp.Or(r.Committed, r.Start), *r.Start)
		if at := firstRecordTime(ctx, s, details[r.Topic], r.Partition, from, *r.End); !at.IsZero() {
			seconds := max(time.Since(at).Round(100*time.Millisecond).Seconds(), 0)
			r.LagSeconds = &seconds
		}
	}
	return nil
}

// firstRecordTime returns the timestamp of the first record at or after offset, or the zero time if
// none can be read.
func firstRecordTime(
	ctx context.Context, s *cli.Session, d kadm.TopicDetail, partition int32, offset, end int64,
) time.Time {
	for offset < end {
		records, next, err := records.Peek(ctx, s, d, partition, offset)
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
