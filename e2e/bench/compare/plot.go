package compare

import (
	"fmt"
	"html"
	"math"
	"os"
	"strings"
)

// Sizes of the plot, in pixels.
const (
	plotLabels = 330
	plotBars   = 460
	plotLine   = 34
	plotTop    = 60
)

// writePlot writes an SVG chart of Troupe's improvement factor over each Kafka configuration, on a
// logarithmic scale. It does nothing if path is empty.
func (d *Comparison) writePlot(path string) error {
	if path == "" {
		return nil
	}
	var shown []*metricResult
	title := map[*metricResult]string{}
	head := ""
	for _, c := range d.metricResults() {
		name := c.Title
		if strings.HasPrefix(name, "  ") {
			name = head + ": " + strings.TrimSpace(name)
		} else {
			head, _, _ = strings.Cut(name, ": p")
		}
		if c.ratio(kafkaName) != 0 || c.ratio(flushedName) != 0 {
			shown = append(shown, c)
			title[c] = name
		}
	}
	var b strings.Builder
	height := plotTop + plotLine*len(shown) + 20
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">`+"\n",
		plotLabels+plotBars+90, height)
	fmt.Fprintln(&b, `<rect width="100%" height="100%" fill="white"/>`)
	fmt.Fprintf(&b,
		`<text x="10" y="20" font-size="14" font-weight="bold">Performance relative to Apache Kafka %s (right of the line: Troupe is better)</text>`+
			"\n",
		html.EscapeString(d.Versions["Apache Kafka"]))
	fmt.Fprintf(&b,
		`<rect x="10" y="32" width="12" height="10" fill="%s"/><text x="27" y="42">vs. Kafka defaults (no fsync)</text>`+
			"\n", colors[kafkaName])
	fmt.Fprintf(&b,
		`<rect x="300" y="32" width="12" height="10" fill="%s"/><text x="317" y="42">vs. Kafka with fsync for every batch</text>`+
			"\n",
		colors[flushedName])
	for i, c := range shown {
		y := plotTop + plotLine*i
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", plotLabels-8, y+17,
			html.EscapeString(title[c]))
		for k, name := range []string{kafkaName, flushedName} {
			drawBar(&b, c, name, y+3+12*k)
		}
	}
	x := plotX(1)
	fmt.Fprintf(&b, `<line x1="%g" y1="%d" x2="%g" y2="%d" stroke="black"/>`+"\n</svg>\n", x, plotTop-6, x, height-14)
	return os.WriteFile(path, []byte(b.String()), 0o644)
}

var colors = map[string]string{kafkaName: "#3b75af", flushedName: "#a9c6e2"}

// plotX maps a ratio to an x coordinate on a logarithmic axis clamped to [0.1, 1000].
func plotX(ratio float64) float64 {
	at := (math.Log10(ratio) + 1) / 4
	return plotLabels + plotBars*min(max(at, 0), 1)
}

func drawBar(b *strings.Builder, c *metricResult, name string, y int) {
	ratio := c.ratio(name)
	if ratio == 0 {
		return
	}
	if !c.higherIsBetter {
		ratio = 1 / ratio
	}
	from, to := min(plotX(1), plotX(ratio)), max(plotX(1), plotX(ratio))
	fmt.Fprintf(b,
		`<rect x="%.1f" y="%d" width="%.1f" height="10" fill="%s"/><text x="%.1f" y="%d" font-size="10">%.2f</text>`+
			"\n",
		from, y, max(to-from, 1), colors[name], to+4, y+9, ratio)
}
