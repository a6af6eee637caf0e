package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
)

// functions are the functions available to the console templates.
var functions = template.FuncMap{
	"took": span, "behind": behind, "visible": func(s string) string { return escapeControlChars(s, false) },
	"spark": spark, "peak": peak, "lasts": lasts,
	"course": lagtrend.Series.Course, "harmless": health.Problem.Harmless, "never": time.Time.IsZero,
	"offsets": hasLogStats.offsetCount, "held": hasLogStats.unstableOffsets, "line": content.oneLinePreview, "isLetter": (*messageView).isLetter,
	"known": known, "rate": rate, "role": role, "kind": problemLabel,
	"sections": func() []section { return sections },
	"bytes":    sizeOf, "count": count, "since": since, "ms": func(ms int64) string { return span(time.Duration(ms) * time.Millisecond) },
	"join": func(all []string) string { return strings.Join(all, ", ") }, "plural": plural, "percent": func(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) },
	"clock": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000") }, "seconds": func(s float64) string { return span(time.Duration(s * float64(time.Second))) },
}

// section is a part of the console, as the navigation has it.
type section struct{ Name, Path, Title string }

var sections = []section{
	{"cluster", "", "Cluster"},
	{"topics", "topics", "Topics"},
	{"groups", "groups", "Groups"},
	{"transactions", "transactions", "Transactions"},
	{"access", "access", "Access"},
	{"quotas", "quotas", "Quotas"},
}

// sizeOf writes a number of bytes; what is not known is below zero.
func sizeOf(n int64) string {
	if n < 0 {
		return "–"
	}
	f, unit := float64(n), "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB", "PiB"} {
		if f < 1000 {
			break
		}
		f, unit = f/1024, next
	}
	if unit == "B" || f >= 100 {
		return fmt.Sprintf("%.0f %s", f, unit)
	}
	return fmt.Sprintf("%.1f %s", f, unit)
}

// count writes a whole number with a thin space between thousands.
func count(n any) string {
	s := fmt.Sprint(n)
	first := 0
	if s[0] == '-' {
		first = 1
	}
	for i := len(s) - 3; i > first; i -= 3 {
		s = s[:i] + "\u202f" + s[i:]
	}
	return s
}

// known writes a number; what is below zero is not known.
func known(n any) string {
	if s := count(n); s[0] != '-' {
		return s
	}
	return "–"
}

// rate writes how many there are a second.
func rate(n float64) string {
	switch {
	case n < 0:
		return "–"
	case n > 0 && n < 10:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0")
	}
	return count(int64(n + .5))
}

// plural writes a number and what is counted: plural 1 "node" is 1 node, plural 2 "node" 2 nodes.
func plural(n any, what string) string {
	if fmt.Sprint(n) != "1" {
		what += "s"
	}
	return count(n) + "\u00a0" + what
}

// since writes how long ago something was.
func since(t time.Time) string { return span(time.Since(t)) }

// span writes a duration in at most two units.
func span(d time.Duration) string {
	switch {
	case d < 0:
		return "0 s"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", d.Seconds()), ".0") + " s"
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// The size of what spark draws in.
const sparkWidth, sparkHeight = 120, 24

// spark is a series as the corners of a line in a picture, from nothing at its bottom to the most
// at its top.
func spark(s lagtrend.Series) string {
	if len(s) < 2 {
		return ""
	}
	first, last, maxSize := s[0].At, s[len(s)-1].At, peak(s)
	var b strings.Builder
	for _, p := range s {
		x := sparkWidth * float64(p.At-first) / float64(max(last-first, 1))
		y := sparkHeight - 1 - (sparkHeight-2)*float64(p.Records)/float64(max(maxSize, 1))
		fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
	}
	return strings.TrimSpace(b.String())
}

// peak is the most records of a series.
func peak(s lagtrend.Series) (maxSize int64) {
	for _, p := range s {
		maxSize = max(maxSize, p.Records)
	}
	return maxSize
}

// lasts is for how long a series was measured.
func lasts(s lagtrend.Series) string {
	return span(time.Duration(s[len(s)-1].At-s[0].At) * time.Millisecond)
}

// behind writes how long somebody is behind; below zero it is not known.
func behind(d time.Duration) string {
	switch {
	case d < 0:
		return "–"
	case d == 0:
		return "up to date"
	}
	return span(d)
}
