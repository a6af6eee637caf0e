package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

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
	Lost       *int64   `json:"lost"` // offsets that were deleted before their commit; nil if unknown
	Member     string   `json:"member"`
	Start      *int64   `json:"start" table:"-"`
	Epoch      *int32   `json:"committed_leader_epoch" table:"-"` // nil if unknown
}

// LagDetail selects the lag fields that Describe sets.
type LagDetail uint8

// Each level includes the previous levels.
const (
	OffsetsOnly LagDetail = iota // no lag; does not read records
	WithOffsetLag
	WithTimeLag
)

// loadLags returns, for each described group, the lag of the partitions that have a committed
// offset or are assigned to a member. It sets the Err of a group that fails. All groups share each
// request.
func loadLags(
	ctx context.Context, s *cli.Session, all []*adminclient.Group, detail LagDetail,
) [][]adminclient.PartitionLag {
	described := slices.DeleteFunc(slices.Clone(all), func(g *adminclient.Group) bool { return g.Err != nil })
	if len(described) == 0 {
		return make([][]adminclient.PartitionLag, len(all))
	}

	load := s.Admin.LoadCommittedAndLosses
	if detail == OffsetsOnly {
		load = s.Admin.LoadCommitted
	}
	err := load(ctx, described...)
	hasGroupError := slices.ContainsFunc(described, func(g *adminclient.Group) bool { return g.CommittedErr != nil })
	if err != nil && !hasGroupError {
		s.Notef("cannot load the number of lost offsets: %s", cli.DescribeError(err, ""))
	}
	bounds, boundsErr := s.Admin.ListBounds(ctx, false, adminclient.Topics(described...)...)
	_, isDenied := errors.AsType[*kadm.AuthError](boundsErr)
	if isDenied && len(described) > 1 { // An authorization error discards the bounds of all topics.
		bounds, _ = s.Admin.ListAuthorizedBounds(ctx, adminclient.Topics(described...)) // It repeats boundsErr.
	}

	lags := make([][]adminclient.PartitionLag, len(all))
	for i, g := range all {
		g.Err = cmp.Or(g.Err, g.CommittedErr)
		if g.Err != nil {
			continue
		}

		lags[i] = g.Lags(bounds.Lookup)
		if _, known := adminclient.TotalLag(lags[i]); boundsErr == nil || known == len(lags[i]) {
			continue
		}

		// The failure may concern only another group's topic, such as one that the user may not describe.
		own, err := bounds, boundsErr
		if isDenied && len(described) > 1 {
			own, err = s.Admin.ListBounds(ctx, false, adminclient.Topics(g)...)
		}
		lags[i], g.Err = g.Lags(own.Lookup), err
	}

	if detail >= WithOffsetLag {
		ResolveLag(ctx, s, detail == WithTimeLag, lags...)
	}
	return lags
}

func newLagRows(lags []adminclient.PartitionLag, detail LagDetail) []LagRow {
	rows := []LagRow{}
	now := time.Now()
	for _, p := range lags {
		row := LagRow{
			Topic: p.Topic, Partition: p.Partition, Member: p.Members, Epoch: nilIfNegative(p.LeaderEpoch),
			Committed: nilIfNegative(p.Committed), Start: nilIfNegative(p.Lag.Start), End: nilIfNegative(p.Lag.End),
		}
		if n := p.Lag.OffsetLag(); detail >= WithOffsetLag && n != lag.Unknown {
			row.Lag = &n
			row.Lost = nilIfNegative(p.Lag.Lost())
		}
		if d := p.Lag.TimeLag(now); detail == WithTimeLag && d != lag.Unknown {
			row.LagSeconds = new(d.Round(100 * time.Millisecond).Seconds())
		}
		rows = append(rows, row)
	}
	return rows
}

// listLagTimeout limits the time for which an unresponsive broker delays a group listing.
const listLagTimeout = 10 * time.Second

// addTotalLags sets the Lag and Lost of each group whose lag is known in all partitions. It prints
// a note after a failure, because the listing remains valid.
func addTotalLags(ctx context.Context, s *cli.Session, rows []Listing) {
	ctx, cancel := context.WithTimeout(ctx, listLagTimeout)
	defer cancel()

	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = row.Group
	}
	lags, err := s.Admin.LoadOffsetLags(ctx, names)
	if err != nil {
		NoteUnknownLag(s, cmp.Or(ctx.Err(), err))
	}

	for i, name := range names {
		if total, ok := adminclient.CompleteLag(lags[name]); ok {
			rows[i].Lag = &total
			rows[i].Lost = nilIfNegative(adminclient.TotalLost(lags[name]))
		}
	}
}

// NoteUnknownLag prints a warning for an error of adminclient.Client.LoadOffsetLags.
func NoteUnknownLag(s *cli.Session, err error) {
	cause := cli.IfElse(errors.Is(err, context.DeadlineExceeded), "timed out", cli.DescribeError(err, ""))
	s.Notef("the lag of some groups is unknown or inexact (see `troupe group describe`): %s", cause)
}

// ResolveLag calls adminclient.Client.ResolveLag and prints a note if it fails.
func ResolveLag(ctx context.Context, s *cli.Session, withTimeLag bool, lags ...[]adminclient.PartitionLag) {
	if err := s.Admin.ResolveLag(ctx, adminclient.LagOptions{TimeLag: withTimeLag}, lags...); err != nil {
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
