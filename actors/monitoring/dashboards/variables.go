package dashboards

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Variables holds the values that Grafana would substitute in a dashboard's queries.
type Variables struct {
	ClusterID    string
	Filter       Filter
	Selected     string        // value of the filter's label; empty selects all series
	RateInterval time.Duration // range of rate(), rounded down to seconds
}

// Expand substitutes the variables in expr. ClusterID and Selected may be untrusted: each becomes
// one string literal that matches only that value.
func (v Variables) Expand(expr string) string {
	pattern := ".*" // also matches aggregated series, which lack the label
	if v.Selected != "" {
		pattern = regexp.QuoteMeta(v.Selected)
	}

	// PromQL has Go's escape sequences. A single pass does not expand variables within a value.
	return strings.NewReplacer(
		`"$cluster"`, strconv.QuoteToASCII(v.ClusterID),
		`"$`+v.Filter.Name+`"`, strconv.QuoteToASCII(pattern),
		"$__rate_interval", fmt.Sprintf("%ds", int64(v.RateInterval.Seconds())),
	).Replace(expr)
}

var legendLabel = regexp.MustCompile(`\{\{\w+\}\}`)

// SeriesName returns the legend entry of a series, given a function that formats its label values.
func (q Query) SeriesName(value func(label string) string) string {
	return strings.TrimSpace(legendLabel.ReplaceAllStringFunc(q.Legend, func(reference string) string {
		return value(strings.Trim(reference, "{}"))
	}))
}

// Subject returns the first label of the legend, which determines a series' color, or "" if the
// legend has none.
func (q Query) Subject() string { return strings.Trim(legendLabel.FindString(q.Legend), "{}") }
