package groups

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// LagRow contains a group's offsets and lag for one partition.
type LagRow struct {
	Topic      string   `json:"topic"`
	Partition  int32    `json:"partition"`
	Committed  *int64   `json:"committed"` // nil if no offset is committed
	End        *int64   `json:"end"`       // nil if the partition has no leader
	Lag        *int64   `json:"lag"`       // offset lag; nil if unknown
	LagSeconds *float64 `json:"lag_seconds"`
	Member     string   `json:"member"`
	Start      *int64   `json:"start" table:"-"`
	Epoch      *int32   `json:"committed_leader_epoch" table:"-"` // nil if unknown
}

// LagDetail selects the lag fields that Describe sets.
type LagDetail uint8

// Each level includes the previous levels.
const (
	OffsetsOnly LagDetail = iota // no lag; does not fetch records
	WithOffsetLag
	WithTimeLag
)

// loadLag returns the lag of each partition that has a committed offset or is assigned to a member.
func loadLag(ctx context.Context, s *cli.Session, g *adminclient.Group, detail LagDetail) ([]LagRow, error) {
	if err := s.Admin.LoadCommitted(ctx, g); err != nil {
		return nil, err
	}
	bounds, err := s.Admin.ListBounds(ctx, false, adminclient.Topics(g)...)
	if err != nil {
		return nil, err
	}

	lags := g.Lags(bounds.Lookup)
	if detail >= WithOffsetLag {
		ResolveLag(ctx, s, lags, detail == WithTimeLag)
	}

	rows := []LagRow{}
	now := time.Now()
	for _, p := range lags {
		row := LagRow{
			Topic: p.Topic, Partition: p.Partition, Member: p.Members, Epoch: nilIfNegative(p.LeaderEpoch),
			Committed: nilIfNegative(p.Committed), Start: nilIfNegative(p.Lag.Start), End: nilIfNegative(p.Lag.End),
		}
		if detail >= WithOffsetLag {
			row.Lag = nilIfNegative(p.Lag.OffsetLag())
		}
		if d := p.Lag.TimeLag(now); detail == WithTimeLag && d != lag.Unknown {
			row.LagSeconds = new(d.Round(100 * time.Millisecond).Seconds())
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// listLagTimeout limits the time for which an unresponsive broker delays a group listing.
const listLagTimeout = 10 * time.Second

// addTotalLags sets the Lag of each group whose lag is known in all partitions. It prints a note
// after a failure, because the listing remains valid.
func addTotalLags(ctx context.Context, s *cli.Session, rows []Listing) {
	ctx, cancel := context.WithTimeout(ctx, listLagTimeout)
	defer cancel()

	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = row.Group
	}
	lags, err := s.Admin.LoadOffsetLags(ctx, names)
	if err != nil {
		cause := cli.IfElse(ctx.Err() != nil, "timed out", cli.DescribeError(err, ""))
		s.Notef("the lag of some groups is unknown or inexact (see `troupe group describe`): %s", cause)
	}

	for i, name := range names {
		if total, ok := adminclient.CompleteLag(lags[name]); ok {
			rows[i].Lag = &total
		}
	}
}

// ResolveLag calls adminclient.Client.ResolveLag and prints a note if it fails.
func ResolveLag(ctx context.Context, s *cli.Session, lags []adminclient.PartitionLag, withTimeLag bool) {
	if err := s.Admin.ResolveLag(ctx, adminclient.LagOptions{TimeLag: withTimeLag}, lags); err != nil {
		s.Notef("cannot read some partitions, so their time lag is unknown and their lag may consist of "+
			"transaction markers: %s", cli.DescribeError(err, ""))
	}
}

func nilIfNegative[T int32 | int64](n T) *T {
	if n < 0 {
		return nil
	}
	return &n
}
