package steady

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Sections of the summary plot.
const (
	throughputSection = "Throughput"
	latencySection    = "Latency"
	memorySection     = "Memory of three nodes"
	recoverySection   = "Recovery from a crash"
	networkSection    = "Links of 100 Mbit/s, against tuned Kafka"
)

// summaryRow selects a result for the summary plot in docs/bench/README.md.
type summaryRow struct {
	section, key, title, unit string
	system                    string // compared with Kafka; empty selects troupe
}

// summaryRows is independent of the results, so that the plot shows losses as well as wins.
var summaryRows = []summaryRow{
	{throughputSection, "bulk.steady", "Bulk produce", "MiB/s", ""},
	{throughputSection, "bulk.steady", "Bulk produce without extent files", "MiB/s", troupeBadger},
	{throughputSection, "partitions.steady", "1,000 partitions", "MiB/s", ""},
	{throughputSection, "java.produced", "Java producer tool", "MiB/s", ""},
	{throughputSection, "java-defaults.produced", "Java producer tool, default settings", "MiB/s", ""},
	{throughputSection, "backlog.cached", "Backlog read, cached", "MiB/s", ""},
	{throughputSection, "backlog-tls.cached", "Backlog read, cached, TLS", "MiB/s", ""},
	{throughputSection, "backlog.cold", "Backlog read, cold", "MiB/s", ""},
	{throughputSection, "queue.steady", "Queue with a backlog", "MiB/s", ""},
	{latencySection, "rate.p50", "2,000 records/s, p50", "ms", ""},
	{latencySection, "rate.p99", "2,000 records/s, p99", "ms", ""},
	{latencySection, "rate.worst-p99", "2,000 records/s, p99 of the worst 10 s", "ms", ""},
	{latencySection, "pause.worst-p99", "One disk pauses for 3 s, p99", "ms", ""},
	{latencySection, "pause.max", "One disk pauses for 3 s, maximum", "ms", ""},
	{latencySection, "json.p99", "Compressed JSON, end-to-end p99", "ms", ""},
	{latencySection, "sequential.p50", "One record at a time, p50", "ms", ""},
	{latencySection, "sequential.p99", "One record at a time, p99", "ms", ""},
	{latencySection, "low-rate.p99", "Small writes during bulk produce, p99", "ms", ""},
	{memorySection, "rate.resident", "2,000 records/s", "MiB", ""},
	{memorySection, "bulk.resident", "Bulk produce", "MiB", ""},
	{memorySection, "partitions.resident", "1,000 partitions", "MiB", ""},
	{recoverySection, "crash.stall", "Longest producer stall", "s", ""},
}

// networkSummaryKeys selects the results of the network benchmark, likewise regardless of the winner.
var networkSummaryKeys = []string{"transaction", "one.throughput", "one.quiet", "catch-up.time"}

// summaryBar holds the positive medians of a row.
type summaryBar struct {
	summaryRow
	troupe, kafka float64
}

// advantage returns the factor by which Troupe is better than Kafka. It is below 1 for a loss.
func (b summaryBar) advantage() float64 {
	higherIsBetter := strings.HasSuffix(b.unit, "/s")
	if higherIsBetter {
		return b.troupe / b.kafka
	}
	return b.kafka / b.troupe
}

// summaryBars returns the rows for which both systems have a result.
func (c *comparison) summaryBars() (bars []summaryBar) {
	for _, r := range summaryRows {
		values := c.values(cmp.Or(r.system, troupe), r.key)
		baseline := c.values(kafka, r.key)
		if len(values) == 0 || len(baseline) == 0 {
			continue
		}

		// A workload that completed no operations has no ratio. The full report warns about it.
		bar := summaryBar{summaryRow: r, troupe: median(values), kafka: median(baseline)}
		if bar.troupe > 0 && bar.kafka > 0 {
			bars = append(bars, bar)
		}
	}
	return bars
}

// summaryBars returns the selected rows for which Troupe and tuned Kafka have a result. Kafka's
// defaults do not suit such links, so they would be an unfair baseline.
func (r *networkReport) summaryBars() (bars []summaryBar) {
	for _, row := range r.rows() {
		bar := summaryBar{
			summaryRow: summaryRow{section: networkSection, key: row.key, title: row.title, unit: row.unit},
			troupe:     r.Values[troupe][row.key],
			kafka:      r.Values[kafkaTuned][row.key],
		}
		if slices.Contains(networkSummaryKeys, row.key) && bar.troupe > 0 && bar.kafka > 0 {
			bars = append(bars, bar)
		}
	}
	return bars
}

// Layout of the summary plot, in pixels.
const (
	summaryWidth, summaryRowHeight = 860, 23
	summaryHeader, summaryFooter   = 30, 56
	summaryTitleX, summaryValuesX  = 12, 712
	summaryParityX                 = 480 // where both systems are equal
	pixelsPerDoubling              = 52
	maxDoublings                   = 3 // longer bars are cut off, but their labels are exact
)

// renderSummary returns an SVG image in which wins extend to the right and losses to the left. The
// scale is logarithmic, so that a win and a loss by the same factor have the same length.
func renderSummary(bars []summaryBar) string {
	var body strings.Builder
	y, section := summaryHeader, ""
	for _, bar := range bars {
		if bar.section != section {
			section = bar.section
			y += summaryRowHeight + 4
			writeText(&body, summaryTitleX, y, `font-weight="bold"`, section)
		}
		y += summaryRowHeight
		bar.render(&body, y)
	}

	var image strings.Builder
	fmt.Fprintf(&image, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" `+
		`font-size="13"><rect width="100%%" height="100%%" fill="white"/>`+"\n", summaryWidth, y+summaryFooter)
	renderSummaryAxis(&image, y+10)
	return image.String() + body.String() + "</svg>\n"
}

// renderSummaryAxis draws the column headings, and grid lines that end at the y coordinate bottom.
func renderSummaryAxis(b *strings.Builder, bottom int) {
	writeText(b, summaryParityX-12, summaryHeader-6, `font-weight="bold" text-anchor="end"`, "Kafka is better")
	writeText(b, summaryParityX+12, summaryHeader-6, `font-weight="bold"`, "Troupe is better")
	writeText(b, summaryValuesX, summaryHeader-6, `font-weight="bold"`, "Troupe vs. Kafka")

	for doublings := -maxDoublings; doublings <= maxDoublings; doublings++ {
		x, color := summaryParityX+doublings*pixelsPerDoubling, "#e8e8e8"
		if doublings == 0 {
			color = "black"
		}
		fmt.Fprintf(b, `<path d="M%d %dV%d" stroke=%q/>`, x, summaryHeader+6, bottom, color)
		writeText(b, x, bottom+16, `text-anchor="middle"`, fmt.Sprintf("%d×", 1<<max(doublings, -doublings)))
	}
	writeText(b, summaryParityX, bottom+36, `text-anchor="middle"`,
		"Troupe with fsync, relative to "+systemTitles[kafka]+" without fsync")
}

// render draws the bar and its labels on the text baseline y.
func (b summaryBar) render(image *strings.Builder, y int) {
	factor := max(b.advantage(), 1/b.advantage())
	length := int(math.Round(pixelsPerDoubling * min(math.Log2(factor), maxDoublings)))

	left, color := summaryParityX, colors[troupe]
	labelX, labelAttributes := left+length+5, `text-anchor="start"`
	if b.advantage() < 1 {
		left, color = summaryParityX-length, colors[kafka]
		labelX, labelAttributes = left-5, `text-anchor="end"`
	}

	writeText(image, summaryTitleX+12, y, "", b.title)
	fmt.Fprintf(image, `<rect x="%d" y="%d" width="%d" height="16" fill=%q/>`, left, y-13, length, color)
	writeText(image, labelX, y, labelAttributes, formatNumber(factor)+"×")
	writeText(image, summaryValuesX, y, "",
		fmt.Sprintf("%s vs. %s %s", formatNumber(b.troupe), formatNumber(b.kafka), b.unit))
}

// writeText appends an SVG text element. text must not contain XML markup.
func writeText(b *strings.Builder, x, y int, attributes, text string) {
	fmt.Fprintf(b, `<text x="%d" y="%d" %s>%s</text>`+"\n", x, y, attributes, text)
}
