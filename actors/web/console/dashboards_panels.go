package console

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/troupe-mq/troupe/actors/monitoring/dashboards"
	"github.com/troupe-mq/troupe/actors/web/internal/promapi"
	"github.com/troupe-mq/troupe/protocol"
)

const (
	maxSeriesPerStep = 200 // that Prometheus returns for one query
	maxLinesPerPanel = 10
	maxLinesEnlarged = 50
	maxShortLabel    = 8 // bytes that fit beside a value in a legend column of the overview
)

// statPanel is the template data for a value at the end of the time range.
type statPanel struct {
	Title, Description, Error string
	Value                     string // empty if Prometheus has no data
	Level                     string // see thresholdLevel
}

// graphPanel is the template data for a dashboard's line chart.
type graphPanel struct {
	Title, Description, Error string
	URL                       string   // of the enlarged panel
	Exprs                     []string // PromQL; set only if the panel is enlarged
	Ticks                     []string // labels of the vertical axis, from top to bottom
	Times                     []timeTick
	StartMS, StepMS           int64
	Thresholds                []thresholdLine
	Lines                     []graphLine
	Truncated                 bool // the panel has more series than Lines
	LowestFirst               bool // see dashboards.Panel
	HasTraces                 bool // see dashboards.Panel.Exemplars
	LongLabels                bool // the legend needs wide columns
}

type timeTick struct{ Label, Percent string }

type thresholdLine struct {
	Value, Level string
	Path         string // SVG path data; empty if the threshold is above the chart
}

type graphLine struct {
	chartLine
	Level  string // of the latest value; see thresholdLevel
	Values string // formatted values of all steps, separated by "|"
}

// panelSeries is a series with the label that determines its color. See dashboards.Query.Subject.
type panelSeries struct {
	chartSeries
	subjectLabel, subject string
}

// isNamedResource reports whether s describes a topic, a group or a mirror.
func (s panelSeries) isNamedResource() bool {
	return s.subjectLabel == "topic" || s.subjectLabel == "group" || s.subjectLabel == "mirror"
}

// isTotal reports whether s is the sum of the panel's other series.
func (s panelSeries) isTotal() bool { return s.label == "total" && s.subjectLabel == "" }

// unitAxes maps the Grafana unit IDs of the dashboards to axes.
var unitAxes = map[string]valueAxis{
	"short":       {formatDecimal, 1000, 2},
	"cps":         rateAxis,
	"ops":         rateAxis,
	"reqps":       rateAxis,
	"Bps":         throughputAxis,
	"bytes":       {func(n float64) string { return formatBytes(int64(n)) }, 1024, 2},
	"s":           {formatSeconds, 1000, 1e-4},
	"percentunit": {func(n float64) string { return formatDecimal(100*n) + " %" }, 1000, .01},
}

var rateAxis = valueAxis{format: func(n float64) string { return formatDecimal(n) + "/s" }, base: 1000, minTop: .01}

// formatDecimal formats a non-negative number with three significant digits, or as an integer.
func formatDecimal(n float64) string {
	if n >= 100 {
		return formatCount(int64(math.Round(n)))
	}
	return strconv.FormatFloat(n, 'g', 3, 64)
}

func formatSeconds(s float64) string {
	if s > 0 && s < 1 {
		return formatDecimal(1000*s) + " ms"
	}
	return strings.TrimSuffix(formatDuration(time.Duration(s*float64(time.Second))), " 0 s")
}

var thresholdLevels = map[string]string{"orange": "warn", "red": "bad"}

// thresholdLevel returns the CSS class of the highest threshold that value reaches, "ok" if it
// reaches none, or "" if the panel has no thresholds or the value is unknown.
func thresholdLevel(p dashboards.Panel, value float64) string {
	if len(p.Thresholds) == 0 || value < 0 {
		return ""
	}
	for _, t := range slices.Backward(p.Thresholds) {
		reached := value >= t.Limit
		if p.LowestFirst {
			reached = value <= t.Limit
		}
		if reached {
			return thresholdLevels[t.Color]
		}
	}
	return "ok"
}

func (l *dashboardLoader) loadStat(ctx context.Context, p dashboards.Panel) statPanel {
	stat := statPanel{Title: p.Title, Description: p.Description}
	instant := l.query.window
	instant.Start = instant.End

	series, err := l.loadSeries(ctx, p, instant, 1)
	if err != nil {
		stat.Error = err.Error()
	} else if len(series) > 0 {
		stat.Value = unitAxes[p.Unit].format(series[0].values[0])
		stat.Level = thresholdLevel(p, series[0].values[0])
	}
	return stat
}

func (l *dashboardLoader) loadGraph(ctx context.Context, p dashboards.Panel) graphPanel {
	g := graphPanel{Title: p.Title, Description: p.Description, URL: l.query.urlWith("panel", p.Title)}

	maxLines := maxLinesPerPanel
	if l.query.Panel != "" {
		maxLines = maxLinesEnlarged
		for _, q := range p.Queries {
			g.Exprs = append(g.Exprs, l.variables.Expand(q.PromQL()))
		}
	}

	// One extra series reveals that the panel is truncated.
	series, err := l.loadSeries(ctx, p, l.query.window, maxLines+1)
	if err != nil {
		g.Error = err.Error()
	} else if len(series) > 0 {
		series = withoutIdle(p, series)
		g.Truncated = len(series) > maxLines
		g.HasTraces = p.Exemplars
		g.LowestFirst = p.LowestFirst
		g.Times = timeTicks(l.query.window, l.query.span)
		g.draw(p, l.query.window, series[:min(len(series), maxLines)])
	}
	return g
}

// withoutIdle omits the rates that are always zero, unless they describe a node or the whole
// cluster. If all series are idle, it omits none, because the panel would appear to have no data.
func withoutIdle(p dashboards.Panel, series []panelSeries) []panelSeries {
	if !slices.Contains([]string{"cps", "ops", "reqps", "Bps"}, p.Unit) {
		return series
	}

	active := slices.DeleteFunc(slices.Clone(series), func(s panelSeries) bool {
		return s.subjectLabel != "" && !dashboards.IsNodeLabel(s.subjectLabel) && slices.Max(s.values) == 0
	})
	if len(active) == 0 {
		return series
	}
	return active
}

// loadSeries returns up to limit series that have data and that the user may view. It prefers
// the highest peaks, or the lowest values if the panel requires it.
func (l *dashboardLoader) loadSeries(
	ctx context.Context, p dashboards.Panel, r promapi.Range, limit int,
) ([]panelSeries, error) {
	operator := "topk"
	rank := func(s panelSeries) float64 { return -slices.Max(s.values) }
	if p.LowestFirst {
		operator = "bottomk"
		rank = lowestValue
	}

	var top []panelSeries
	for _, q := range p.Queries {
		expr := fmt.Sprintf("%s(%d, %s)", operator, maxSeriesPerStep, l.variables.Expand(q.PromQL()))
		matrix, err := l.client.QueryRange(ctx, expr, r)
		if err != nil {
			return nil, err
		}
		for _, stream := range matrix {
			s := panelSeries{
				chartSeries:  chartSeries{label: seriesName(q, stream.Metric), values: valuesByStep(stream.Values, r)},
				subjectLabel: q.Subject(),
				subject:      string(stream.Metric[model.LabelName(q.Subject())]),
			}
			if slices.Max(s.values) < 0 || !l.access.allowsSeries(stream.Metric) {
				continue
			}

			i, _ := slices.BinarySearchFunc(top, s, func(a, b panelSeries) int {
				return cmp.Or(cmp.Compare(rank(a), rank(b)), compareLabels(a, b))
			})
			top = slices.Insert(top, i, s)
			top = top[:min(len(top), limit)]
		}
	}
	return top, nil
}

// lowestValue returns the minimum of the known values.
func lowestValue(s panelSeries) float64 {
	lowest := math.Inf(1)
	for _, v := range s.values {
		if v >= 0 {
			lowest = min(lowest, v)
		}
	}
	return lowest
}

// compareLabels orders series by name, with internal topics last. A total comes first, because its
// line would otherwise cover a part of the same size.
func compareLabels(a, b panelSeries) int {
	total := func(s panelSeries) int { return boolToInt(s.isTotal()) }
	internal := func(s panelSeries) int { return boolToInt(strings.HasPrefix(s.label, "__")) }
	return cmp.Or(total(b)-total(a), internal(a)-internal(b), cmp.Compare(a.label, b.label))
}

func seriesName(q dashboards.Query, labels model.Metric) string {
	return cmp.Or(q.SeriesName(func(label string) string {
		return protocol.SanitizeLabel(string(labels[model.LabelName(label)]))
	}), "all")
}

// valuesByStep returns one value per step of r. Missing, NaN and infinite values are unknown.
func valuesByStep(samples []model.SamplePair, r promapi.Range) []float64 {
	values := slices.Repeat([]float64{-1}, int(r.End.Sub(r.Start)/r.Step)+1)
	for _, s := range samples {
		i := int(s.Timestamp.Time().Sub(r.Start) / r.Step)
		if i >= 0 && i < len(values) && s.Value >= 0 && s.Value < math.MaxInt64 {
			values[i] = float64(s.Value)
		}
	}
	return values
}

// draw adds the vertical axis, the thresholds and the lines.
func (g *graphPanel) draw(p dashboards.Panel, r promapi.Range, series []panelSeries) {
	g.StartMS = r.Start.UnixMilli()
	g.StepMS = r.Step.Milliseconds()
	horizontal := timeAxis{now: r.End.UnixMilli(), maxGap: g.StepMS}
	for at := g.StartMS; at <= horizontal.now; at += g.StepMS {
		horizontal.times = append(horizontal.times, at)
	}

	var peak float64
	for _, s := range series {
		peak = max(peak, slices.Max(s.values))
		g.LongLabels = g.LongLabels || len(s.label) > maxShortLabel
	}
	if p.Unit == "percentunit" { // Utilizations are comparable only on the same scale.
		peak = max(peak, 1)
	}

	vertical := unitAxes[p.Unit]
	top := vertical.top(cmp.Or(peak, 1))
	g.Ticks = vertical.ticks(top)

	for _, t := range p.Thresholds {
		line := thresholdLine{Value: vertical.format(t.Limit), Level: thresholdLevels[t.Color]}
		if t.Limit <= top {
			line.Path = fmt.Sprintf("M0 %.1fH%d", chartHeight*(1-t.Limit/top), chartWidth)
		}
		g.Thresholds = append(g.Thresholds, line)
	}

	var styles lineStyles
	for _, s := range colorAndOrder(series) {
		formatted := make([]string, len(s.values))
		for j, v := range s.values {
			if v >= 0 {
				formatted[j] = vertical.format(v)
			}
		}

		line := horizontal.line(s.chartSeries, vertical, top)
		line.Style = styles.next(s.color)
		g.Lines = append(g.Lines, graphLine{
			chartLine: line,
			Level:     thresholdLevel(p, s.values[len(s.values)-1]), Values: strings.Join(formatted, "|"),
		})
	}
}

// colorAndOrder assigns the colors of ranked series and returns them in legend order. Topics and
// groups remain in rank order, because there can be many. Other series are sorted by name.
func colorAndOrder(ranked []panelSeries) []panelSeries {
	series := slices.Clone(ranked)
	hasNames := slices.ContainsFunc(series, panelSeries.isNamedResource)
	if !hasNames {
		slices.SortStableFunc(series, compareLabels)
	}

	for i := range series {
		s := &series[i]
		id, err := strconv.ParseUint(s.subject, 10, 31)
		switch {
		case dashboards.IsNodeLabel(s.subjectLabel) && err == nil:
			s.color = nodeColor(int32(id))
		case s.isNamedResource():
			s.color = nameColor(s.subject)
		case s.isTotal():
			s.color = neutralColor
		default:
			s.color = i % paletteColors
		}
	}
	return series
}

// timeTicks returns the labels of the time axis. It omits a label that would overflow the panel.
func timeTicks(r promapi.Range, span timeRange) (ticks []timeTick) {
	layout := "15:04"
	if span.tick >= 24*time.Hour {
		layout = "Jan 2"
	}

	last := r.End.Add(-span.length / 30)
	for at := r.Start.Truncate(span.tick).Add(span.tick); at.Before(last); at = at.Add(span.tick) {
		percent := 100 * at.Sub(r.Start).Seconds() / span.length.Seconds()
		ticks = append(ticks, timeTick{Label: at.Format(layout), Percent: fmt.Sprintf("%.1f%%", percent)})
	}
	return ticks
}
