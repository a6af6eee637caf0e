package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Position is a log position from the command line. It resolves to an offset in each partition.
type Position struct {
	From byte  // 's' log start, 'e' log end, 'o' absolute offset, 't' timestamp
	n    int64 // relative or absolute offset, or Unix milliseconds for 't'
}

// IsAfter reports whether p is an absolute offset greater than end.
func (p Position) IsAfter(end int64) bool { return p.From == 'o' && p.n > end }

// PositionHelp describes the syntax that ParsePosition accepts.
const PositionHelp = `start, end, an offset (42), an offset relative to the start (+10) or end (-10), or @TIME.
TIME is a date (2026-01-31), a timestamp (2026-01-31T12:00:00Z), an age (1h30m) or Unix milliseconds`

// ParsePosition parses a position. It also accepts the synonyms for start and end used by other
// Kafka tools.
func ParsePosition(s string, now time.Time) (Position, error) {
	switch s {
	case "start", "earliest", "beginning", "oldest":
		return Position{From: 's'}, nil
	case "end", "latest", "newest":
		return Position{From: 'e'}, nil
	case "json":
		return Position{}, errors.New("-o means --offset for this command: use --format json for JSON output")
	}
	if at, ok := strings.CutPrefix(s, "@"); ok {
		t, err := parseTime(at, now)
		return Position{'t', t.UnixMilli()}, err
	}
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return Position{}, fmt.Errorf("invalid position %q: expected %s", s, PositionHelp)
	case s[0] == '+':
		return Position{'s', n}, nil
	case s[0] == '-':
		return Position{'e', n}, nil
	}
	return Position{'o', n}, nil
}

// parseTime parses an absolute time or a duration before now. The default time zone is UTC.
func parseTime(s string, now time.Time) (time.Time, error) {
	if d, err := time.ParseDuration(strings.TrimPrefix(s, "-")); err == nil && s != "0" {
		return now.Add(-d), nil
	}
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	for _, layout := range []string{
		time.RFC3339Nano, "2006-01-02T15:04:05.999", "2006-01-02 15:04:05", "2006-01-02T15:04", time.DateOnly,
	} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, nil
		}
	}
	return time.Time{},
		fmt.Errorf("invalid time %q: expected 2026-01-31, 2026-01-31T12:00:00Z, an age such as 1h30m, or "+
			"Unix milliseconds", s)
}

// parseRange parses FROM or FROM:TO. Timestamps contain colons, so it first tries to parse s as a
// single position. TO may omit the @ if FROM is a time.
func parseRange(s string, now time.Time) (from Position, to *Position, err error) {
	if from, err = ParsePosition(s, now); err == nil {
		return from, nil, nil
	}
	for i := range len(s) {
		if s[i] != ':' {
			continue
		}
		left, right := s[:i], s[i+1:]
		if left == "" {
			left = "start"
		}
		first, parseErr := ParsePosition(left, now)
		if parseErr != nil {
			continue
		}
		for _, right := range []string{cli.IfElse(first.From == 't', "@", "") + right, right} {
			if second, parseErr := ParsePosition(right, now); parseErr == nil {
				return first, &second, nil
			}
		}
	}
	return from, nil, err
}

// ShiftOffset returns offset+delta, saturating at MaxInt64. An overflow would be clamped to the log
// start instead of the log end.
func ShiftOffset(offset, delta int64) int64 { return offset + min(delta, math.MaxInt64-max(offset, 0)) }

// Bounds contains log start and end offsets by partition.
type Bounds struct{ Starts, Ends kadm.ListedOffsets }

// leaderWaitTimeout limits retries for a leaderless partition, which may be so new that the
// broker's metadata does not show its leader.
const leaderWaitTimeout = 2 * time.Second

// ListBounds returns the start and end offsets of topics. With readCommitted, the end is the last
// stable offset.
func ListBounds(ctx context.Context, s *cli.Session, readCommitted bool, topics ...string) (b Bounds, err error) {
	for end := time.Now().Add(leaderWaitTimeout); ; {
		b, err = listBounds(ctx, s, readCommitted, topics...)
		if !b.hasLeaderlessPartition(err) || time.Now().After(end) {
			return b, err
		}
		select {
		case <-ctx.Done():
			return b, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// hasLeaderlessPartition reports whether err or the listed offsets indicate LEADER_NOT_AVAILABLE.
func (b Bounds) hasLeaderlessPartition(err error) bool {
	return slices.ContainsFunc([]error{err, b.Starts.Error(), b.Ends.Error()}, func(err error) bool {
		return errors.Is(err, kerr.LeaderNotAvailable)
	})
}

func listBounds(ctx context.Context, s *cli.Session, readCommitted bool, topics ...string) (b Bounds, err error) {
	if len(topics) == 0 {
		return b, nil // kadm would list all topics.
	}
	list := s.Admin.ListEndOffsets
	if readCommitted {
		list = s.Admin.ListCommittedOffsets
	}
	if b.Starts, err = s.Admin.ListStartOffsets(ctx, topics...); err == nil {
		b.Ends, err = list(ctx, topics...)
	}
	return b, err
}

// resolvePosition converts p to an offset in each partition, clamped to the log's bounds.
func resolvePosition(
	ctx context.Context, s *cli.Session, p Position, b Bounds, topics ...string,
) (kadm.ListedOffsets, error) {
	offsets := kadm.ListedOffsets{}
	if len(topics) == 0 {
		return offsets, nil
	}
	if p.From == 't' {
		listed, err := s.Admin.ListOffsetsAfterMilli(ctx, p.n, topics...)
		if err != nil {
			return nil, err
		}
		offsets = listed
	}
	b.Starts.Each(func(start kadm.ListedOffset) {
		end, _ := b.Ends.Lookup(start.Topic, start.Partition)
		o := start
		if start.Err == nil {
			o.Err = end.Err
		}
		switch p.From {
		case 't':
			o, _ = offsets.Lookup(start.Topic, start.Partition)
		case 's':
			o.Offset = ShiftOffset(start.Offset, p.n)
		case 'e':
			o.Offset = ShiftOffset(end.Offset, p.n)
		default:
			o.Offset = p.n
		}
		if o.Offset > end.Offset {
			o.Offset = end.Offset
		}
		o.Offset = max(o.Offset, start.Offset)
		if offsets[o.Topic] == nil {
			offsets[o.Topic] = map[int32]kadm.ListedOffset{}
		}
		offsets[o.Topic][o.Partition] = o
	})
	return offsets, nil
}
