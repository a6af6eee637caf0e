package records

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Position is a log position from the command line.
type Position = adminclient.Position

// PositionHelp describes the syntax that ParsePosition accepts.
const PositionHelp = `start, end, an offset (42), an offset relative to the start (+10) or end (-10), or @TIME.
TIME is a date (2026-01-31), a timestamp (2026-01-31T12:00:00Z), an age (1h30m) or Unix milliseconds`

// ParsePosition parses a position. It also accepts the synonyms for start and end used by other
// Kafka tools.
func ParsePosition(s string, now time.Time) (Position, error) {
	switch s {
	case "start", "earliest", "beginning", "oldest":
		return Position{}, nil
	case "end", "latest", "newest":
		return Position{From: adminclient.FromEnd}, nil
	case "json":
		return Position{}, errors.New("-o means --offset for this command: use --format json for JSON output")
	}

	if at, ok := strings.CutPrefix(s, "@"); ok {
		t, err := ParseTime(at, now)
		return Position{From: adminclient.AtTime, N: t.UnixMilli()}, err
	}

	// Unlike a number, a date cannot be mistaken for an offset, so its @ is optional.
	if t, ok := parseDate(s); ok {
		return Position{From: adminclient.AtTime, N: t.UnixMilli()}, nil
	}

	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return Position{}, fmt.Errorf("invalid position %q: expected %s", s, PositionHelp)
	case s[0] == '+':
		return Position{From: adminclient.FromStart, N: n}, nil
	case s[0] == '-':
		return Position{From: adminclient.FromEnd, N: n}, nil
	}
	return Position{From: adminclient.AtOffset, N: n}, nil
}

// ParseTime parses an absolute time or a duration before now. The default time zone is UTC.
func ParseTime(s string, now time.Time) (time.Time, error) {
	if d, err := time.ParseDuration(strings.TrimPrefix(s, "-")); err == nil && s != "0" {
		return now.Add(-d), nil
	}
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		return time.UnixMilli(ms), nil
	}
	if t, ok := parseDate(s); ok {
		return t, nil
	}
	return time.Time{},
		fmt.Errorf("invalid time %q: expected 2026-01-31, 2026-01-31T12:00:00Z, an age such as 1h30m, or "+
			"Unix milliseconds", s)
}

// parseDate parses a date with an optional time of day.
func parseDate(s string) (time.Time, bool) {
	for _, layout := range []string{
		time.RFC3339Nano, "2006-01-02T15:04:05.999", "2006-01-02 15:04:05", "2006-01-02T15:04", time.DateOnly,
	} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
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

		for _, right := range []string{cli.IfElse(first.From == adminclient.AtTime, "@", "") + right, right} {
			if second, parseErr := ParsePosition(right, now); parseErr == nil {
				return first, &second, nil
			}
		}
	}
	return from, nil, err
}
