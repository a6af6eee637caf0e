package javacompat

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Double is a number as Java prints it.
func Double(v float64) string {
	if v != 0 && (v < 1e-3 || v >= 1e7) {
		digits, exponent, _ := strings.Cut(strconv.FormatFloat(v, 'E', -1, 64), "E")
		if !strings.Contains(digits, ".") {
			digits += ".0"
		}
		n, _ := strconv.Atoi(exponent) // FormatFloat wrote it
		return fmt.Sprintf("%sE%d", digits, n)
	}
	text := strconv.FormatFloat(v, 'f', -1, 64)
	if !strings.Contains(text, ".") {
		text += ".0"
	}
	return text
}

var isoDuration = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$`)

// Duration writes an ISO 8601 duration as Go does.
func Duration(iso string) (string, error) {
	m := isoDuration.FindStringSubmatch(strings.ToUpper(iso))
	if m == nil || m[1]+m[2]+m[3]+m[4] == "" {
		return "", fmt.Errorf("--by-duration: %q is none: write P1D or PT1H30M", iso)
	}
	var seconds float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(cmp.Or(m[i+1], "0"), 64) // of digits; too many are infinite
		seconds += n * unit.Seconds()
	}
	if seconds > mostDays*24*time.Hour.Seconds() {
		return "", fmt.Errorf("--by-duration is P%dD at most, not %q: --to-earliest goes to the oldest record", mostDays, iso)
	}
	return (time.Duration(seconds) * time.Second).String(), nil
}

// mostDays bounds a duration, so that it does not reach back before 1970.
const mostDays = 20_000

var date = regexp.MustCompile(`^\d{4}-\d\d-\d\d`)

// CheckDatetime refuses what does not begin with a date. The project's own commands would take
// 20260131 for milliseconds since 1970.
func CheckDatetime(text string) error {
	if !date.MatchString(text) {
		return fmt.Errorf("--to-datetime: %q is none: write 2026-01-31T12:00:00.000", text)
	}
	return nil
}

var datePart = regexp.MustCompile(`'[^']*'|y+|M+|d+|H+|m+|s+|S+|(?s:.)`)

// Dates returns what writes times by a pattern of SimpleDateFormat, as far as that has numbers.
func Dates(pattern string) (func(time.Time) string, error) {
	parts := datePart.FindAllString(pattern, -1)
	for _, p := range parts {
		if _, known := dateNumber(time.Time{}, p); !known && unicode.IsLetter(rune(p[0])) || p == "'" {
			return nil, fmt.Errorf("%q is not known here: y, MM, d, H, m, s and S are, and what is between quotes", p)
		}
	}
	return func(t time.Time) string {
		var text strings.Builder
		for _, p := range parts {
			if n, is := dateNumber(t, p); is {
				fmt.Fprintf(&text, "%0*d", len(p), n)
			} else {
				text.WriteString(cmp.Or(strings.Trim(p, "'"), "'"))
			}
		}
		return text.String()
	}, nil
}

// dateNumber is what some letters of a pattern stand for, if that is a number.
func dateNumber(t time.Time, letters string) (n int, is bool) {
	if letters == "yy" {
		return t.Year() % 100, true
	}
	n, is = map[byte]int{'y': t.Year(), 'M': int(t.Month()), 'd': t.Day(), 'H': t.Hour(), 'm': t.Minute(), 's': t.Second(), 'S': t.Nanosecond() / 1e6}[letters[0]]
	return n, is && !strings.HasPrefix(letters, "MMM") // the month's name
}
