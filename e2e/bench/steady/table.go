package steady

import (
	"fmt"
	"slices"
	"strings"
)

// row is a line of the comparison table.
type row struct {
	key, title string
	goal       goal
}

// goal bounds Troupe's median. The zero value is no goal.
type goal struct {
	min, max float64
	absolute bool // otherwise the bound is relative to Kafka without fsync
}

var rows = []row{
	{"bulk.initial", "Saturating produce, first 4 windows (not warmed up), MiB/s", goal{}},
	{"bulk.steady", "Saturating produce, retention active, MiB/s", goal{min: 1.5}},
	{"bulk.sustained", "Throughput with retention ÷ initial throughput", goal{min: 0.9, absolute: true}},
	{"bulk.cpu", "Broker CPU time with retention, s/GiB", goal{max: 0.7}},
	{"low-rate.p50", "Low-rate topic during saturation, p50, ms", goal{max: 0.5}},
	{"low-rate.p99", "Low-rate topic during saturation, p99, ms", goal{}},
	{"low-rate.cold", "Cold read of the low-rate topic, MiB/s", goal{min: 1}},
	{"low-rate.amplification", "Cold read of the low-rate topic, disk reads ÷ size", goal{max: 1.5, absolute: true}},
	{"backlog.cold", "Backlog of small batches, cold, MiB/s", goal{min: 1}},
	{"backlog.cached", "Backlog of small batches, cached, MiB/s", goal{min: 1}},
	{"sequential.p50", "One record at a time, p50, ms", goal{max: 1.25}},
	{"sequential.p99", "One record at a time, p99, ms", goal{max: 1.25}},
	{"rate.p50", "2,000 records/s, p50, ms", goal{max: 1}},
	{"rate.p99", "2,000 records/s, p99, ms", goal{max: 1}},
	{"resident", "Resident memory of three saturated nodes, MiB", goal{max: 0.33}},
	{"uniform.reads", "Disk reads with uniform retention, % of writes", goal{max: 10, absolute: true}},
	{"mixed.reads", "Disk reads with mixed retention, % of writes", goal{}},
	{"bulk.writes", "Disk writes per node ÷ produced bytes", goal{}},
	{"disk", "Disk usage of the largest saturated node, MiB", goal{}},
	{"txn-1.rate", "Transactions per second, 1 producer", goal{}},
	{"txn-1.p50", "Transaction commit, 1 producer, p50, ms", goal{}},
	{"txn-20.rate", "Transactions per second, 20 producers", goal{}},
	{"txn-20.p99", "Transaction commit, 20 producers, p99, ms", goal{}},
	{"commit.p50", "Offset commit, p50, ms", goal{}},
	{"commit.p99", "Offset commit, p99, ms", goal{}},
	{"group.join", "Rebalance after 100 members join, s", goal{}},
	{"group.leave", "Rebalance after 1 of 100 members leaves, s", goal{}},
}

// evaluate returns the ratio and goal cells. A cell is empty if it needs a missing measurement.
func (g goal) evaluate(values, baseline []float64) (ratio, verdict string) {
	if len(values) == 0 {
		return "", ""
	}
	value, unit := median(values), ""
	if len(baseline) > 0 && median(baseline) > 0 && !g.absolute {
		value, unit = value/median(baseline), "×"
		ratio = formatNumber(value) + unit
	}
	switch {
	case unit == "" && !g.absolute:
	case g.min > 0:
		verdict = fmt.Sprintf("≥ %g%s: %s", g.min, unit, formatVerdict(value >= g.min))
	case g.max > 0:
		verdict = fmt.Sprintf("≤ %g%s: %s", g.max, unit, formatVerdict(value <= g.max))
	}
	return ratio, verdict
}

var systemTitles = map[string]string{
	kafka: "Kafka " + kafkaVersion, kafkaFsync: "Kafka with fsync", troupe: "Troupe", existing: "Existing cluster",
}

func (c *comparison) values(system, key string) (values []float64) {
	for _, r := range c.Runs {
		if v, ok := r.Values[key]; ok && r.System == system {
			values = append(values, v)
		}
	}
	return values
}

func (c *comparison) markdown() string {
	counts := map[string]int{}
	for _, r := range c.Runs {
		counts[r.System]++
	}
	systems := slices.DeleteFunc([]string{kafka, kafkaFsync, troupe, existing},
		func(s string) bool { return counts[s] == 0 })
	header := []string{"Median (range)"}
	for _, s := range systems {
		header = append(header, fmt.Sprintf("%s, n=%d", systemTitles[s], counts[s]))
	}
	table := [][]string{append(header, "Troupe ÷ Kafka", "Goal")}
	for _, r := range rows {
		var cells []string
		for _, s := range systems {
			cells = append(cells, formatRange(c.values(s, r.key)))
		}
		if strings.Join(cells, "") != "" {
			ratio, verdict := r.goal.evaluate(c.values(troupe, r.key), c.values(kafka, r.key))
			table = append(table, slices.Concat([]string{r.title}, cells, []string{ratio, verdict}))
		}
	}
	text := c.heading("Steady-state comparison") + formatTable(table)
	for _, r := range c.Runs {
		if len(r.Warnings) > 0 {
			text += fmt.Sprintf("- %s, round %d: %s.\n",
				systemTitles[r.System], r.Round, strings.Join(r.Warnings, "; "))
		}
	}
	return text
}

func formatRange(values []float64) string {
	switch len(values) {
	case 0:
		return ""
	case 1:
		return formatNumber(values[0])
	}
	return fmt.Sprintf("%s (%s–%s)",
		formatNumber(median(values)), formatNumber(slices.Min(values)), formatNumber(slices.Max(values)))
}

func (c *comparison) charts() []chart {
	plot := func(title, load string, value func(window) float64) chart {
		ch := chart{title: title, xLabel: "seconds, including warm-up"}
		for _, r := range c.Runs {
			ch.lines = append(ch.lines, line{r.System, overTime(r.Series[load], value)})
		}
		return ch
	}
	return []chart{
		plot("Saturating produce, MiB/s", "bulk", window.mibPerSecond),
		plot("Low-rate topic during saturation, p50, ms", "low-rate", window.p50),
		plot("Resident memory during saturation, MiB", "bulk", window.residentMiB),
		plot("Disk usage during saturation, MiB", "bulk", window.diskMiB),
		plot("2,000 records/s, p50, ms", "rate", window.p50).logarithmic(),
		plot("One record at a time, p50, ms", "sequential", window.p50).logarithmic(),
		plot("Transactions per second, 20 producers", "txn-20", window.rate),
		plot("2,000 records/s, JIT share of broker CPU time, %", "rate", window.jitPercent),
		plot("Offset commit, p50, ms", "commit", window.p50).logarithmic(),
	}
}
