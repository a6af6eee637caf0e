package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
)

// Dimensions of a chart's SVG view box.
const chartWidth, chartHeight = 720, 100

// minChartSpan is the initial length of the time axis, which grows to history.Window.
const minChartSpan = 2 * time.Minute

// chart is the template data for a line chart whose vertical axis starts at zero.
type chart struct {
	Title, Scope string
	Peak         string   // highest value; empty if the chart has no data
	Ticks        []string // labels of the vertical axis, from top to bottom
	From, To     string
	Lines        []chartLine
}

type chartLine struct {
	Label, Latest string
	Style         string // CSS classes; see lineStyles
	Path          string // SVG path data
	Dots          string // SVG path data for the points that no line connects
}

// chartSeries holds one value per timestamp of its chart. A negative value is unknown.
type chartSeries struct {
	label  string
	color  int // index into the palette
	values []float64
}

// valueAxis describes the unit of a chart's values.
type valueAxis struct {
	format func(float64) string
	base   float64 // ratio between consecutive unit prefixes
	minTop float64 // positive; avoids labels that format cannot display exactly
}

var (
	throughputAxis = valueAxis{
		format: func(n float64) string { return formatBytes(int64(n)) + "/s" },
		base:   1024,
		minTop: 2,
	}
	latencyAxis = valueAxis{format: formatLatency, base: 1000, minTop: float64(time.Millisecond)}
	lagAxis     = valueAxis{format: formatOffsets, base: 1000, minTop: 2}
)

// top rounds peak up so that the top and the middle of the axis have short labels.
func (a valueAxis) top(peak float64) float64 {
	peak = max(peak, a.minTop)
	prefix := math.Pow(a.base, math.Floor(math.Log(peak)/math.Log(a.base)))
	for _, n := range []float64{1, 2, 4, 6, 8, 10, 20, 40, 60, 80, 100, 200, 400, 600, 800, a.base} {
		if n*prefix < math.MaxInt64 && n*prefix >= peak {
			return n * prefix
		}
	}
	return peak
}

// ticks returns the labels of an axis that ends at top, in descending order.
func (a valueAxis) ticks(top float64) []string {
	return []string{a.format(top), a.format(top / 2), "0"}
}

// timeAxis holds the ascending timestamps of a chart. All fields are in milliseconds.
type timeAxis struct {
	times  []int64
	now    int64
	maxGap int64 // points that are further apart are not connected
}

// connectsToPrevious reports whether a line joins points i-1 and i.
func (a timeAxis) connectsToPrevious(s chartSeries, i int) bool {
	if i <= 0 || i >= len(s.values) {
		return false
	}

	bothKnown := min(s.values[i-1], s.values[i]) >= 0
	return bothKnown && a.times[i]-a.times[i-1] <= a.maxGap
}

// start returns the time at the left edge of the chart.
func (a timeAxis) start() int64 {
	from := a.now - minChartSpan.Milliseconds()
	if len(a.times) > 0 {
		from = min(from, a.times[0])
	}
	return from
}

func (a timeAxis) plot(title, scope string, vertical valueAxis, series ...chartSeries) chart {
	clock := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04") }
	c := chart{Title: title, Scope: scope, From: clock(a.start()), To: clock(a.now) + " UTC"}

	peak := -1.0
	for _, s := range series {
		for _, v := range s.values {
			peak = max(peak, v)
		}
	}
	top := vertical.top(peak)
	c.Ticks = vertical.ticks(top)
	if peak >= 0 {
		c.Peak = vertical.format(peak)
	}

	var styles lineStyles
	for _, s := range series {
		line := a.line(s, vertical, top)
		line.Style = styles.next(s.color)
		c.Lines = append(c.Lines, line)
	}
	return c
}

// line draws a series on a vertical axis that ends at top.
func (a timeAxis) line(s chartSeries, vertical valueAxis, top float64) chartLine {
	var path, dots strings.Builder
	from := a.start()
	for i, v := range s.values {
		if v < 0 {
			continue
		}

		x := chartWidth * float64(a.times[i]-from) / float64(a.now-from)
		y := chartHeight * (1 - v/top)
		switch {
		case a.connectsToPrevious(s, i):
			fmt.Fprintf(&path, "L%.0f %.1f", x, y)
		case a.connectsToPrevious(s, i+1):
			fmt.Fprintf(&path, "M%.0f %.1f", x, y)
		default:
			fmt.Fprintf(&dots, "M%.0f %.1fh0", x, y)
		}
	}

	line := chartLine{Label: s.label, Latest: "–", Path: path.String(), Dots: dots.String()}
	if n := len(s.values); n > 0 && s.values[n-1] >= 0 {
		line.Latest = vertical.format(s.values[n-1])
	}
	return line
}

// sampleDelay hides the newest interval until every node has had time to record it.
const sampleDelay = 3 * time.Second

// clusterCharts returns the throughput, latency and lag charts. The first two have one line per node,
// because a total would change whenever the history of a node is missing. The lag chart shows only
// the groups for which isVisible returns true.
func clusterCharts(reports []history.Report, now time.Time, isVisible func(group string) bool) []chart {
	axis := timeAxis{times: sampleTimes(reports, now), now: now.UnixMilli(), maxGap: history.Interval.Milliseconds()}
	byNode := func(value func(history.Sample) int64) (all []chartSeries) {
		for _, r := range reports {
			values := slices.Repeat([]float64{-1}, len(axis.times))
			for _, s := range r.Samples {
				if i, found := slices.BinarySearch(axis.times, s.At); found {
					values[i] = float64(value(s))
				}
			}
			all = append(all, chartSeries{label: fmt.Sprint("node ", r.Node), color: nodeColor(r.Node), values: values})
		}
		return all
	}

	in := byNode(func(s history.Sample) int64 { return s.BytesIn })
	out := byNode(func(s history.Sample) int64 { return s.BytesOut })
	p99 := byNode(func(s history.Sample) int64 { return s.P99 })
	lag := lagByGroup(reports, axis.times, isVisible)
	return []chart{
		axis.plot("Throughput in", "requests", throughputAxis, in...),
		axis.plot("Throughput out", "responses", throughputAxis, out...),
		axis.plot("Produce latency", "p99", latencyAxis, p99...),
		axis.plot("Consumer lag", "largest groups", lagAxis, lag...),
	}
}

// lagByGroup returns the series of the visible groups with the highest peaks. A group's series
// continues when its coordinator moves to another node.
func lagByGroup(reports []history.Report, times []int64, isVisible func(group string) bool) (all []chartSeries) {
	forEachLag := func(visit func(timeIndex int, l history.GroupLag)) {
		for _, r := range reports {
			for _, s := range r.Samples {
				if i, found := slices.BinarySearch(times, s.At); found {
					for _, l := range s.Lags {
						visit(i, l)
					}
				}
			}
		}
	}

	peaks := map[string]int64{}
	forEachLag(func(_ int, l history.GroupLag) { peaks[l.Group] = max(peaks[l.Group], l.Lag) })

	var visible []history.GroupLag
	for group, peak := range peaks {
		if isVisible(group) {
			visible = append(visible, history.GroupLag{Group: group, Lag: peak})
		}
	}

	values := map[string][]float64{}
	for _, l := range history.LargestLags(visible) {
		values[l.Group] = slices.Repeat([]float64{-1}, len(times))
		all = append(all, chartSeries{label: l.Group, color: nameColor(l.Group), values: values[l.Group]})
	}
	forEachLag(func(i int, l history.GroupLag) {
		if shown, ok := values[l.Group]; ok {
			shown[i] = float64(l.Lag)
		}
	})
	return all
}

// sampleTimes returns the distinct times of the samples to display, in ascending order.
func sampleTimes(reports []history.Report, now time.Time) (times []int64) {
	for _, r := range reports {
		for _, s := range r.Samples {
			if now.Sub(time.UnixMilli(s.At)) >= sampleDelay {
				times = append(times, s.At)
			}
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// lagChart returns the chart of one group's lag history.
func lagChart(s lagtrend.Series) chart {
	axis := timeAxis{now: time.Now().UnixMilli(), maxGap: (2 * time.Minute).Milliseconds()}
	var lag []float64
	for _, p := range s {
		axis.times = append(axis.times, p.At)
		lag = append(lag, float64(p.Records))
	}
	return axis.plot("Consumer lag", "up to one hour", lagAxis, chartSeries{label: "lag", values: lag})
}

func formatLatency(ns float64) string { return formatRate(ns/1e6) + " ms" }

func formatOffsets(n float64) string { return pluralize(int64(n), "offset") }
