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

// Position is a place in every log of a topic, as the command line writes it.
type Position struct {
	From byte  // 's' the start, 'e' the end, 'o' an offset, 't' a time
	n    int64 // added to start, end and 0; milliseconds since 1970 for a time
}

// Beyond reports whether a position is an offset that a log with this end does not have yet.
func (p Position) Beyond(end int64) bool { return p.From == 'o' && p.n > end }

const PositionHelp = `start, end, an offset (42), so many after the start (+10) or before the end (-10), or @ and a time:
2026-01-31, 2026-01-31T12:00:00Z, 1h30m (that long ago), or milliseconds since 1970`

// ParsePosition reads a position. Names are those of all of Kafka's tools.
func ParsePosition(s string, now time.Time) (Position, error) {
	switch s {
	case "start", "earliest", "beginning", "oldest":
		return Position{From: 's'}, nil
	case "end", "latest", "newest":
		return Position{From: 'e'}, nil
	case "json":
		return Position{}, errors.New("-o is --offset here, a place in a log: --format json prints JSON")
	}
	if at, ok := strings.CutPrefix(s, "@"); ok {
		t, err := parseTime(at, now)
		return Position{'t', t.UnixMilli()}, err
	}
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return Position{}, fmt.Errorf("%q is no place in a log: give %s", s, PositionHelp)
	case s[0] == '+':
		return Position{'s', n}, nil
	case s[0] == '-':
		return Position{'e', n}, nil
	}
	return Position{'o', n}, nil
}

// parseTime reads a time, or how long ago it was. What names no zone is UTC.
func parseTime(s string, now time.Time) (time.Time, error) {
	if d, err := time.ParseDuration(strings.TrimPrefix(s, "-")); err == nil && s != "0" {
		return now.Add(-d), nil
	}
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05.999", "2006-01-02 15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is no time: write 2026-01-31, 2026-01-31T12:00:00Z, 1h30m (that long ago) or milliseconds since 1970", s)
}

// parseRange reads FROM or FROM:TO. Times have colons themselves: what can be read as one position
// is one. The @ of the first is understood for the second.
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
		first, wrong := ParsePosition(left, now)
		if wrong != nil {
			continue
		}
		for _, right := range []string{cli.IfElse(first.From == 't', "@", "") + right, right} {
			if second, wrong := ParsePosition(right, now); wrong == nil {
				return first, &second, nil
			}
		}
	}
	return from, nil, err
}

// Shifted is the offset that lies so many after another, or before it. It ends at the largest one:
// a sum that went round would lie before the start, and mean the opposite.
func Shifted(offset, by int64) int64 { return offset + min(by, math.MaxInt64-max(offset, 0)) }

// Bounds are where the logs of some topics begin and end.
type Bounds struct{ Starts, Ends kadm.ListedOffsets }

// ledWithin is how long a partition is waited for that has no leader: it may have been made a
// moment ago, and the broker that is asked may be the last to hear of it.
const ledWithin = 2 * time.Second

// ListBounds asks for them. The end is the last stable offset if only what was committed counts.
func ListBounds(ctx context.Context, s *cli.Session, committed bool, topics ...string) (b Bounds, err error) {
	for end := time.Now().Add(ledWithin); ; {
		b, err = listBounds(ctx, s, committed, topics...)
		if !b.leaderless(err) || time.Now().After(end) {
			return b, err
		}
		select {
		case <-ctx.Done():
			return b, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// leaderless reports whether a partition had no leader.
func (b Bounds) leaderless(err error) bool {
	return slices.ContainsFunc([]error{err, b.Starts.Error(), b.Ends.Error()}, func(err error) bool { return errors.Is(err, kerr.LeaderNotAvailable) })
}

func listBounds(ctx context.Context, s *cli.Session, committed bool, topics ...string) (b Bounds, err error) {
	if len(topics) == 0 {
		return b, nil // which would be all
	}
	list := s.Admin.ListEndOffsets
	if committed {
		list = s.Admin.ListCommittedOffsets
	}
	if b.Starts, err = s.Admin.ListStartOffsets(ctx, topics...); err == nil {
		b.Ends, err = list(ctx, topics...)
	}
	return b, err
}

// resolve is what a position is in each partition, within the bounds of its log.
func resolve(ctx context.Context, s *cli.Session, p Position, b Bounds, topics ...string) (kadm.ListedOffsets, error) {
	at := kadm.ListedOffsets{}
	if len(topics) == 0 {
		return at, nil
	}
	if p.From == 't' {
		listed, err := s.Admin.ListOffsetsAfterMilli(ctx, p.n, topics...)
		if err != nil {
			return nil, err
		}
		at = listed
	}
	b.Starts.Each(func(start kadm.ListedOffset) {
		end, _ := b.Ends.Lookup(start.Topic, start.Partition)
		o := start
		if start.Err == nil {
			o.Err = end.Err
		}
		switch p.From {
		case 't':
			o, _ = at.Lookup(start.Topic, start.Partition)
		case 's':
			o.Offset = Shifted(start.Offset, p.n)
		case 'e':
			o.Offset = Shifted(end.Offset, p.n)
		default:
			o.Offset = p.n
		}
		if o.Offset > end.Offset {
			o.Offset = end.Offset
		}
		o.Offset = max(o.Offset, start.Offset)
		if at[o.Topic] == nil {
			at[o.Topic] = map[int32]kadm.ListedOffset{}
		}
		at[o.Topic][o.Partition] = o
	})
	return at, nil
}
