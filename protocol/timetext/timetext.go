// Package timetext parses the times that users enter in the CLI and the console, and formats them
// for plans. A time without a zone is in UTC, so that a command means the same on every machine.
package timetext

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Help lists the main forms that Parse accepts.
const Help = "2027-01-31, 2027-01-31 09:00 (UTC), 2027-01-31T09:00:00+01:00, an age such as 90m or 7d, or " +
	"Unix milliseconds"

// Parse parses a date with an optional time and zone, an age before now, "now" or Unix
// milliseconds. It rejects a number that is implausible as milliseconds, and names the likely unit.
func Parse(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "now" {
		return now, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return fromUnixMilli(n)
	}
	if t, ok := ParseDate(text); ok {
		return t, nil
	}
	if age, ok := parseAge(text); ok {
		return now.Add(-age), nil
	}
	return time.Time{}, fmt.Errorf("invalid time %q: expected %s", text, Help)
}

// Format returns t with its zone, in a form that Parse accepts. It omits zero milliseconds.
func Format(t time.Time) string {
	if t.UnixMilli()%1000 == 0 {
		return t.UTC().Format("2006-01-02 15:04:05 UTC")
	}
	return t.UTC().Format("2006-01-02 15:04:05.000 UTC")
}

// ErrFuture rejects a deletion up to a future time, which is usually a mistake in the date or zone
// and would delete everything.
var ErrFuture = errors.New("cannot delete up to a future time")

// CheckDeletion returns an error that wraps ErrFuture if limit is after now.
func CheckDeletion(limit, now time.Time) error {
	if limit.After(now) {
		return fmt.Errorf("%w: got %s, and it is now %s", ErrFuture, Format(limit), Format(now.Truncate(time.Second)))
	}
	return nil
}

// dateLayouts need no fractional seconds, because time.Parse accepts them after any seconds.
var dateLayouts = func() []string {
	layouts := []string{time.DateOnly, "2006-01-02 UTC", "20060102T150405Z"}
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} {
		// Other abbreviations than UTC are ambiguous, and time.Parse would give them the offset 0.
		for _, zone := range []string{"", " UTC", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " +0000 UTC"} {
			layouts = append(layouts, time.DateOnly+clock+zone)
		}
	}
	return layouts
}()

// ParseDate parses a date with an optional time and zone, and reports whether text is such a date.
func ParseDate(text string) (time.Time, bool) {
	for _, layout := range dateLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// unsignedWithUnit excludes "+1h", which suggests the future, and numbers without a unit.
var unsignedWithUnit = regexp.MustCompile(`^[\d.].*[a-z]$`)

// parseAge parses a duration in Go's syntax or with the units of settings. "-1h" and "1h ago" mean
// 1h.
func parseAge(text string) (time.Duration, bool) {
	text = strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")
	if !unsignedWithUnit.MatchString(text) {
		return 0, false
	}
	if age, err := time.ParseDuration(text); err == nil {
		return age, true
	}

	number, err := configdef.ConvertUnits("age.ms", text)
	if err != nil {
		return 0, false
	}
	ms, err := strconv.ParseInt(number, 10, 64)
	return time.Duration(ms) * time.Millisecond, err == nil && ms <= math.MaxInt64/int64(time.Millisecond)
}

// isPlausible reports whether a number may mean t. The range excludes the current time in all other
// units, and in the forms YYYYMMDDhhmm (1976) and YYYYMMDDhhmmss (2612).
func isPlausible(t time.Time) bool { return t.UTC().Year() >= 1980 && t.UTC().Year() < 2200 }

func fromUnixMilli(n int64) (time.Time, error) {
	// Zero is the same time in every unit.
	if t := time.UnixMilli(n); n == 0 || isPlausible(t) {
		return t, nil
	}

	if unit, t, ok := LikelyUnit(n); ok {
		return time.Time{}, fmt.Errorf("invalid time %d: the number looks like %s, not Unix milliseconds: write %s",
			n, unit, t.UTC().Format("2006-01-02T15:04:05.999Z"))
	}
	return time.Time{}, fmt.Errorf("invalid time %d: as Unix milliseconds, it is not between 1980 and 2200: "+
		"write a date such as 2027-01-31, or an age with a unit such as 7d", n)
}

// LikelyUnit reports whether n is implausible as Unix milliseconds, but plausible in another unit.
// It returns the name of that unit, such as "seconds" or "a date", and the time that n means in it.
func LikelyUnit(n int64) (unit string, t time.Time, ok bool) {
	if isPlausible(time.UnixMilli(n)) {
		return "", time.Time{}, false
	}

	type reading struct {
		unit string
		time time.Time
	}
	var readings []reading
	for _, layout := range []string{"20060102", "200601021504", "20060102150405"} {
		if t, err := time.Parse(layout, strconv.FormatInt(n, 10)); err == nil {
			readings = append(readings, reading{"a date", t})
		}
	}
	readings = append(readings,
		reading{"seconds", time.Unix(n, 0)}, reading{"microseconds", time.UnixMicro(n)},
		reading{"nanoseconds", time.Unix(0, n)})

	for _, r := range readings {
		if isPlausible(r.time) {
			return r.unit, r.time, true
		}
	}
	return "", time.Time{}, false
}
