package console

import (
	"fmt"
	"html/template"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// templateFuncs are the functions available to the console templates. Their parameters are
// typed, so that templatetest can check every call.
var templateFuncs = template.FuncMap{
	"duration": formatDuration, "timeLag": formatTimeLag, "printable": func(s string) string {
		return escapeControlChars(s, false)
	},
	"spark": sparklinePoints, "peak": peakLag, "seriesDuration": formatSeriesDuration,
	"harmless": clusterhealth.Problem.Harmless, "isZeroTime": time.Time.IsZero,
	"offsets": hasLogStats.offsetCount, "unstableOffsets": hasLogStats.unstableOffsets,
	"preview":     content.oneLinePreview,
	"countOrDash": formatCountOrDash, "rate": formatRate, "role": formatRole, "kind": clusterhealth.Kind.Label,
	"lagChart": lagChart, "timeLagAt": lag.Partition.TimeLag, "topicsOf": topicsOf, "editQuotaURL": editQuotaURL,
	"setting": formatSetting, "attrs": formatAttrs, "unixMilli": time.UnixMilli,
	"onTopic": permissions.Topic, "onGroup": permissions.Group,
	"mayRedrive": permissions.mayRedrive, "mayRedriveRecord": permissions.mayRedriveRecord,
	"bytes": formatBytes, "since": formatAge, "ms": func(ms int64) string {
		return formatDuration(time.Duration(ms) * time.Millisecond)
	},
	"join":  func(all []string) string { return strings.Join(all, ", ") },
	"count": formatCount[int], "count64": formatCount[int64], "plural": pluralize[int], "plural64": pluralize[int64],
	"percent":   func(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) },
	"isCommand": func(s string) bool { return strings.HasPrefix(s, "troupe ") },
	"timestamp": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000") },
	"seconds":   func(s float64) string { return formatDuration(time.Duration(s * float64(time.Second))) },
	"spanTime":  formatSpanTime,
	"byteRate":  formatByteRate,
	"growth":    formatGrowth, "fullIn": formatFullIn, "lastUse": formatLastUse, "ago": formatAgo,
	"outlook": diagnosis.Outlook,
}

// formatBytes formats a size in binary units, or as a dash if it is negative (unknown).
func formatBytes(n int64) string {
	if n < 0 {
		return "–"
	}
	return diagnosis.Size(n)
}

// formatByteRate formats bytes per second, or a dash if the rate is negative (unknown).
func formatByteRate(rate float64) string {
	if rate < 0 {
		return "–"
	}
	return diagnosis.Size(int64(rate)) + "/s"
}

// formatCount formats an integer with narrow spaces as thousands separators.
func formatCount[T int | int64](n T) string {
	s := strconv.FormatInt(int64(n), 10)
	first := 0
	if s[0] == '-' {
		first = 1
	}

	for i := len(s) - 3; i > first; i -= 3 {
		s = s[:i] + "\u202f" + s[i:]
	}
	return s
}

// formatCountOrDash is like formatCount but returns a dash for negative (unknown) values.
func formatCountOrDash(n int64) string {
	if n < 0 {
		return "–"
	}
	return formatCount(n)
}

// formatRate formats a per-second rate, or a dash if it is negative (unknown).
func formatRate(n float64) string {
	switch {
	case n < 0:
		return "–"
	case n > 0 && n < 10:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0")
	}
	return formatCount(int64(n + .5))
}

// pluralize formats a count with its noun, such as "1 node" or "2 nodes".
func pluralize[T int | int64](n T, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return formatCount(n) + "\u00a0" + noun
}

// formatAge formats the time elapsed since t.
func formatAge(t time.Time) string { return formatDuration(time.Since(t)) }

// formatDuration formats d with at most two units.
func formatDuration(d time.Duration) string {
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

// Dimensions of the sparkline's SVG view box.
const sparkWidth, sparkHeight = 120, 24

// sparklinePoints returns the SVG polyline points of a lag series, scaled from zero to its peak.
func sparklinePoints(s lagtrend.Series) string {
	if len(s) < 2 {
		return ""
	}

	first, last := s[0].At, s[len(s)-1].At
	maxLag := peakLag(s)
	var b strings.Builder
	for _, p := range s {
		x := sparkWidth * float64(p.At-first) / float64(max(last-first, 1))
		y := sparkHeight - 1 - (sparkHeight-2)*float64(p.Records)/float64(max(maxLag, 1))
		fmt.Fprintf(&b, "%.1f,%.1f ", x, y)
	}
	return strings.TrimSpace(b.String())
}

// peakLag returns the maximum lag in a series.
func peakLag(s lagtrend.Series) (maxLag int64) {
	for _, p := range s {
		maxLag = max(maxLag, p.Records)
	}
	return maxLag
}

// formatSeriesDuration formats the time span of a non-empty series.
func formatSeriesDuration(s lagtrend.Series) string {
	return formatDuration(time.Duration(s[len(s)-1].At-s[0].At) * time.Millisecond)
}

// formatTimeLag formats a consumer's time lag, or a dash if it is negative (unknown).
func formatTimeLag(d time.Duration) string {
	switch {
	case d < 0:
		return "–"
	case d == 0:
		return "up to date"
	}
	return formatDuration(d)
}
