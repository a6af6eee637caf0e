package compare

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"os/exec"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// metricResult holds each system's median for one metric.
type metricResult struct {
	metric
	row    string
	median map[string]float64 // by system name
	runs   map[string]int
}

// ratio returns Troupe's median divided by that of another system, or 0 if either is missing.
func (c *metricResult) ratio(to string) float64 {
	if c.median[to] == 0 {
		return 0
	}
	return c.median[troupeName] / c.median[to]
}

// metricResults aggregates the metrics of all measured cases, in case order.
func (d *Comparison) metricResults() []*metricResult {
	var all []*metricResult
	for _, r := range allCases() {
		samples := map[string][]*measure.Sample{}
		for _, h := range d.GroupRuns {
			for _, t := range h.SystemRuns {
				if s := t.Samples[r.name]; s != nil {
					samples[t.System] = append(samples[t.System], s)
				}
			}
		}
		if len(samples) == 0 {
			continue
		}
		for _, f := range r.Metrics {
			c := &metricResult{metric: f, row: r.name, median: map[string]float64{}, runs: map[string]int{}}
			for name, runs := range samples {
				// Older runs may lack this metric.
				runs = slices.DeleteFunc(slices.Clone(runs), func(s *measure.Sample) bool {
					return math.IsNaN(f.Value(s))
				})
				if len(runs) > 0 {
					c.median[name], c.runs[name] = measure.Median(runs, f.Value), len(runs)
				}
			}
			all = append(all, c)
		}
	}
	return all
}

// formatGoals describes whether Troupe met each goal of a metric.
func (d *Comparison) formatGoals(c *metricResult, all []*metricResult) string {
	var words []string
	have, ok := c.median[troupeName]
	if !ok {
		return ""
	}
	for _, g := range c.goals {
		bound := g.factor
		target := fmt.Sprintf("%g %s", g.factor, c.Unit)
		if g.relativeTo != "" {
			of, ok := c.median[g.relativeTo]
			if !ok {
				of, ok = troupeValue(all, g.relativeTo)
			}
			if !ok {
				continue
			}
			bound *= of
			target = fmt.Sprintf("%g× %s", g.factor, g.relativeTo)
		}
		sign, met := "≤", have <= bound
		if c.higherIsBetter {
			sign, met = "≥", have >= bound
		}
		verdict := "missed"
		if met {
			verdict = "reached"
		}
		words = append(words, fmt.Sprintf("%s %s %s", sign, target, verdict))
	}
	return strings.Join(words, "; ")
}

// troupeValue returns Troupe's median for the metric with the given title.
func troupeValue(all []*metricResult, title string) (float64, bool) {
	for _, c := range all {
		if c.Title == title {
			v, ok := c.median[troupeName]
			return v, ok
		}
	}
	return 0, false
}

// print writes the comparison as a table.
func (d *Comparison) print(w io.Writer) {
	if len(d.GroupRuns) == 0 {
		return
	}
	m := d.Machine
	fmt.Fprintf(w, "%s, %d cores, %s, Linux %s, %s\n", m.CPU, m.Cores, m.Memory, m.Kernel, m.FileSystem)
	for _, name := range slices.Sorted(maps.Keys(d.Versions)) {
		fmt.Fprintf(w, "%s %s; ", name, d.Versions[name])
	}
	fmt.Fprintln(w)
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		fmt.Fprintf(w, "%s: %s\n", name, d.Settings[name])
	}
	fmt.Fprintf(w, "hardware baseline, median of %d runs: append + fdatasync of 16 KiB %.2f ms, of 1 MiB "+
		"%.0f MiB/s; loopback round trip %.3f ms\n\n", len(d.GroupRuns),
		d.baselineMedian(func(r *measure.HardwareBaseline) float64 { return r.Disk[0].Latency.P50 }),
		d.baselineMedian(func(r *measure.HardwareBaseline) float64 { return r.Disk[2].MiBs }),
		d.baselineMedian(func(r *measure.HardwareBaseline) float64 { return r.Loopback.P50 }))
	d.printCPUSteal(w)
	t := measure.NewTable(w)
	all := d.metricResults()
	others := []string{kafkaName, flushedName}
	if slices.ContainsFunc(all, func(c *metricResult) bool { return c.runs[beforeName] > 0 }) {
		others = append(others, beforeName)
	}
	fmt.Fprintf(t, "\t%s\t%s\tvs. %s\truns\t\t\n",
		strings.Join(others, "\t"), troupeName, strings.Join(others, "\tvs. "))
	for _, c := range all {
		fmt.Fprintf(t, "%s, %s\t", c.Title, c.Unit)
		for _, name := range append(slices.Clone(others), troupeName) {
			fmt.Fprintf(t, "%s\t", c.formatValue(name))
		}
		for _, name := range others {
			fmt.Fprintf(t, "%s\t", formatRatio(c.ratio(name)))
		}
		fmt.Fprintf(t, "%d\t%s\t\n", c.runs[troupeName], d.formatGoals(c, all))
	}
	t.Flush()
}

// printCPUSteal prints the median and maximum CPU steal across runs.
func (d *Comparison) printCPUSteal(w io.Writer) {
	var shares []float64
	for _, h := range d.GroupRuns {
		for _, t := range h.SystemRuns {
			for _, s := range t.Samples {
				shares = append(shares, 100*s.Stolen)
			}
		}
	}
	if slices.Sort(shares); len(shares) > 0 && shares[len(shares)-1] > 0 {
		fmt.Fprintf(w, "CPU steal: median %.0f %%, maximum %.0f %%\n\n", shares[len(shares)/2], shares[len(shares)-1])
	}
}

// baselineMedian returns the median of a hardware baseline value across group runs.
func (d *Comparison) baselineMedian(of func(*measure.HardwareBaseline) float64) float64 {
	var values []float64
	for _, h := range d.GroupRuns {
		values = append(values, of(&h.Raw))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func (c *metricResult) formatValue(name string) string {
	v, ok := c.median[name]
	switch {
	case !ok:
		return "–"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

func formatRatio(ratio float64) string {
	if ratio == 0 {
		return "–"
	}
	return fmt.Sprintf("%.2f×", ratio)
}

// javaVersion returns the first line of `java -version`.
func javaVersion(ctx context.Context) string {
	out, _ := exec.CommandContext(ctx, "java", "-version").CombinedOutput()
	line, _, _ := strings.Cut(string(out), "\n")
	return strings.TrimSpace(line)
}
