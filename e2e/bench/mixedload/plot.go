package mixedload

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// StallThresholdMS is the target maximum acknowledgement latency.
const StallThresholdMS = 250

// Plot area in pixels, and the number of decades on the y axis, starting at 1 ms.
const (
	plotLeft, plotWidth = 70, 720
	plotTop, plotHeight = 60, 300
	plotDecades         = 3
)

// curves lists the plotted latency series.
var curves = []struct {
	name, colour string
	of           func(*measure.Latency) float64
}{
	{"p50", "#a9c6e2", func(l *measure.Latency) float64 { return l.P50 }},
	{"p99", "#3b75af", func(l *measure.Latency) float64 { return l.P99 }},
	{"p99.9", "#000000", func(l *measure.Latency) float64 { return l.P999 }},
	{"max", "#e08a1e", func(l *measure.Latency) float64 { return l.Max }},
}

// Plot returns an SVG chart of acknowledgement latency per window on a logarithmic scale.
func (d *Result) Plot(p Plan) string {
	var b strings.Builder
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">`+"\n",
		plotLeft+plotWidth+30, plotTop+plotHeight+40)
	fmt.Fprintln(&b, `<rect width="100%" height="100%" fill="white"/>`)
	fmt.Fprintf(&b,
		`<text x="10" y="20" font-size="14" font-weight="bold">Produce latency at %d records/s with a consumer group and catch-up reads</text>`+
			"\n",
		p.Rate)
	for _, ms := range []float64{1, 10, 100, 1000} {
		drawGridLine(&b, ms, "#dddddd")
	}
	drawGridLine(&b, StallThresholdMS, "#c0392b")
	for i, c := range curves {
		fmt.Fprintf(&b, `<rect x="%d" y="32" width="12" height="10" fill="%s"/><text x="%d" y="42">%s</text>`+"\n",
			plotLeft+90*i, c.colour, plotLeft+90*i+17, c.name)
		fmt.Fprintf(&b, `<polyline fill="none" stroke="%s" stroke-width="1.5" points="`, c.colour)
		for at, l := range d.Acknowledged {
			fmt.Fprintf(&b, "%.1f,%.1f ", d.plotX(at+1), plotY(c.of(l)))
		}
		fmt.Fprintln(&b, `"/>`)
	}
	for at, step := 0, max(len(d.Acknowledged)/6, 1); at <= len(d.Acknowledged); at += step {
		fmt.Fprintf(&b, `<text x="%.1f" y="%d" text-anchor="middle">%v</text>`+"\n", d.plotX(at), plotTop+plotHeight+20,
			(time.Duration(at) * p.Window).Round(time.Second))
	}
	return b.String() + "</svg>\n"
}

func drawGridLine(b *strings.Builder, ms float64, colour string) {
	y := plotY(ms)
	fmt.Fprintf(b,
		`<line x1="%d" y1="%.1f" x2="%d" y2="%.1f" stroke="%s"/><text x="%d" y="%.1f" text-anchor="end">%g ms</text>`+
			"\n",
		plotLeft, y, plotLeft+plotWidth, y, colour, plotLeft-6, y+4, ms)
}

// plotX returns the x coordinate after the given number of windows.
func (d *Result) plotX(windows int) float64 {
	return plotLeft + plotWidth*float64(windows)/float64(len(d.Acknowledged))
}

// plotY returns the y coordinate of a latency, clamped to the axis.
func plotY(ms float64) float64 {
	return plotTop + plotHeight*(1-min(max(math.Log10(ms)/plotDecades, 0), 1))
}
