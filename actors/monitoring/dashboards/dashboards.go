// Package dashboards defines Troupe's dashboards as PromQL queries with titles and units. The
// console draws them. The command in .ci/dashboards generates the Grafana files from them, so run
// ./task observe:dashboards after a change. That command is a separate module, and this package
// must import only the standard library.
package dashboards

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Board defines a dashboard. Name identifies it in URLs and file names.
type Board struct {
	Name, Title, Description string
	Filter                   Filter  // optional
	Stats                    []Panel // one row of current values
	Sections                 []Section
	// Overview selects a compact layout with one row per section, so that the board fits on a screen.
	Overview bool
}

// Graphs returns the charts of all sections.
func (b Board) Graphs() (all []Panel) {
	for _, s := range b.Sections {
		all = append(all, s.Graphs...)
	}
	return all
}

// Section is a group of charts under a heading.
type Section struct {
	Title  string
	Graphs []Panel
}

func newSection(title string, graphs ...Panel) Section { return Section{Title: title, Graphs: graphs} }

// Filter is a dashboard variable that lists the values of a metric's label. Queries use it as the
// regular expression "$Name".
type Filter struct{ Name, Metric, Label string }

// Panel is a chart or a single value. Unit is a Grafana unit ID.
type Panel struct {
	Title, Unit, Description string
	Queries                  []Query
	Thresholds               []Threshold // ascending
	// LowestFirst retains the lowest series instead of the highest if the console cannot draw all.
	// The thresholds of such a panel apply to the values at or below them.
	LowestFirst bool
	Exemplars   bool // the panel's histogram links to traces
}

// Threshold colors the values at or above Limit. Color is "orange" or "red".
type Threshold struct {
	Color string
	Limit float64
}

// Query is a PromQL expression without the cluster matcher, which SelectCluster adds. In Legend,
// {{label}} stands for the value of a label.
type Query struct{ Legend, Expr string }

func newPanel(title, unit, description string, queries ...Query) Panel {
	return Panel{Title: title, Unit: unit, Description: description, Queries: queries}
}

// threshold adds a threshold, which must exceed the existing thresholds.
func (p Panel) threshold(color string, limit float64) Panel {
	p.Thresholds = append(p.Thresholds, Threshold{Color: color, Limit: limit})
	return p
}

// lowestFirst marks a panel in which a low value indicates a problem.
func (p Panel) lowestFirst() Panel {
	p.LowestFirst = true
	return p
}

// withExemplars marks a panel whose histogram has exemplars.
func (p Panel) withExemplars() Panel {
	p.Exemplars = true
	return p
}

// PromQL returns the complete expression, with Grafana variables.
func (q Query) PromQL() string { return SelectCluster(dropExpired(q.Expr)) }

// expiryTime is the time before which pushed samples are outdated. It is empty for scraped metrics.
const expiryTime = "max(timestamp(troupe_otlp_sample_lifetime_seconds) - troupe_otlp_sample_lifetime_seconds)"

// metricName matches Troupe's own metrics and its standard process metrics.
const metricName = `\b(?:troupe|process|go)_\w+`

// selector matches a selector and, if it has a range, the opening bracket.
var selector = regexp.MustCompile(metricName + `(\{[^}]*\})?\[?`)

// dropExpired excludes outdated samples from the instant selectors in expr. Pushed series have no
// staleness markers, so the values of a stopped node or former leader would count for five minutes.
func dropExpired(expr string) string {
	return selector.ReplaceAllStringFunc(expr, func(s string) string {
		if strings.HasSuffix(s, "[") {
			return s
		}
		return fmt.Sprintf("(%s unless timestamp(%[1]s) < scalar(%s))", s, expiryTime)
	})
}

var selectorStart = regexp.MustCompile(metricName + `\{?`)

// SelectCluster restricts every selector in expr to the selected cluster.
func SelectCluster(expr string) string {
	return selectorStart.ReplaceAllStringFunc(expr, func(s string) string {
		if strings.HasSuffix(s, "{") {
			return s + `cluster_id="$cluster", `
		}
		return s + `{cluster_id="$cluster"}`
	})
}

// aggregate applies an aggregation operator by the comma-separated labels, which form the legend.
func aggregate(operator, labels, expr string) Query {
	if labels == "" {
		return Query{Expr: fmt.Sprintf("%s(%s)", operator, expr)}
	}

	var legend []string
	for label := range strings.SplitSeq(labels, ", ") {
		switch {
		case label == "peer":
			legend = append(legend, "to node {{peer}}")
		case IsNodeLabel(label):
			legend = append(legend, "node {{"+label+"}}")
		default:
			legend = append(legend, "{{"+label+"}}")
		}
	}
	return Query{Legend: strings.Join(legend, " "), Expr: fmt.Sprintf("%s by (%s) (%s)", operator, labels, expr)}
}

// IsNodeLabel reports whether the values of a label are node IDs.
func IsNodeLabel(label string) bool {
	return slices.Contains([]string{"node_id", "node", "peer", "follower_id"}, label)
}

func sumBy(labels, expr string) Query { return aggregate("sum", labels, expr) }
func maxBy(labels, expr string) Query { return aggregate("max", labels, expr) }
func rateBy(labels, counter string) Query {
	return sumBy(labels, "rate("+counter+"[$__rate_interval])")
}

func quantileBy(labels string, percentile int, buckets string) Query {
	rates := rateBy(strings.TrimSuffix("le, "+labels, ", "), buckets)
	expr := fmt.Sprintf("histogram_quantile(%g, %s)", float64(percentile)/100, rates.Expr)
	return Query{Legend: sumBy(labels, "").Legend, Expr: expr}.named(fmt.Sprint("p", percentile))
}

// meanBy returns the mean of a histogram, given the selector of its _sum series.
func meanBy(labels, sum string) Query {
	return rateBy(labels, sum).with("/", rateBy(labels, strings.Replace(sum, "_sum", "_count", 1)))
}

// with applies a binary operator.
func (q Query) with(operator string, other Query) Query {
	return Query{Legend: q.Legend, Expr: q.Expr + " " + operator + " " + other.Expr}
}

// positive omits zeros, so that the legend lists only the series that occurred in the time range.
func (q Query) positive() Query { return Query{Legend: q.Legend, Expr: q.Expr + " > 0"} }

// rounded rounds to integers, because increase() extrapolates.
func (q Query) rounded() Query { return Query{Legend: q.Legend, Expr: "round(" + q.Expr + ")"} }

// named appends name to the legend.
func (q Query) named(name string) Query {
	return Query{Legend: strings.TrimSpace(q.Legend + " " + name), Expr: q.Expr}
}
