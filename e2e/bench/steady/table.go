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
	min, max   float64
	absolute   bool    // otherwise the bound is relative to Kafka without fsync
	modeledMin float64 // replaces min on modeled volumes, unless it is 0
}

// Troupe verifies every record that it reads, whereas Kafka uses sendfile for plaintext clients.
// Troupe can therefore match Kafka only where the volume limits both, and cached reads have no
// goal.
var coldReadGoal = goal{min: 0.75, modeledMin: 1}

// Bulk throughput also meets its goal if the replicas on one disk reach minDiskShare percent of its
// overwrite limit.
const (
	diskShareKey = "bulk.disk-share"
	minDiskShare = 85
)

func memoryRow(load, title string) row {
	return row{
		key:   load + ".resident",
		title: "Resident memory of three nodes, " + title + ", MiB",
		goal:  goal{max: 0.33},
	}
}

var rows = []row{
	{"disk.append", "Disk limit, append, MiB/s", goal{absolute: true}},
	{"disk.overwrite", "Disk limit, overwrite, MiB/s", goal{absolute: true}},
	{"disk.latency", "Disk latency, synchronous 4 KiB overwrite, p50, ms", goal{absolute: true}},
	{"bulk.initial", "Saturating produce, first 2 windows (not warmed up), MiB/s", goal{}},
	{"bulk.steady", "Saturating produce, retention active, MiB/s", goal{min: 1.3}},
	{diskShareKey, "Throughput of the replicas on one disk, % of the overwrite limit", goal{}},
	{"bulk.sustained", "Throughput with retention ÷ initial throughput", goal{absolute: true}},
	{"bulk.cpu", "Broker CPU time with retention, s/GiB", goal{max: 0.6}},
	{"partitions.steady", "1,000 saturated partitions, MiB/s", goal{min: 3}},
	{"partitions.cpu", "1,000 saturated partitions, broker CPU time, s/GiB", goal{}},
	{"partitions.writes", "1,000 saturated partitions, disk writes per node ÷ produced bytes", goal{}},
	{"json.rate", "Compressed JSON, records/s delivered to two consumers", goal{}},
	{"json.p50", "Compressed JSON, end-to-end p50, ms", goal{}},
	{"json.p99", "Compressed JSON, end-to-end p99, ms", goal{max: 0.5}},
	{"tls.steady", "TLS, saturating produce, MiB/s", goal{}},
	{"tls.consumed", "TLS, concurrent consumer, MiB/s", goal{}},
	{"tls.cpu", "TLS, broker CPU time, s/GiB produced", goal{}},
	{"java.produced", "Java producer tool, MiB/s", goal{}},
	{"java.p50", "Java producer tool, p50, ms", goal{}},
	{"java.p99", "Java producer tool, p99, ms", goal{}},
	{"java.consumed", "Java consumer tool, MiB/s", goal{}},
	{"low-rate.p50", "Low-rate topic during saturation, p50, ms", goal{}},
	{"low-rate.p99", "Low-rate topic during saturation, p99, ms", goal{}},
	{"low-rate.cold", "Cold read of the low-rate topic, MiB/s", coldReadGoal},
	{"low-rate.amplification", "Cold read of the low-rate topic, disk reads ÷ size", goal{max: 1.5, absolute: true}},
	{"backlog.amplification", "Cold read of the backlog, disk reads ÷ size", goal{max: 1.5, absolute: true}},
	{"backlog.cold", "Backlog of small batches, cold, MiB/s", coldReadGoal},
	{"backlog.cached", "Backlog of small batches, cached, MiB/s", goal{}},
	{"backlog.cpu", "Backlog of small batches, cached, broker CPU time, s/GiB", goal{}},
	{"backlog-tls.cached", "Backlog of small batches, cached, TLS, MiB/s", goal{}},
	{"backlog-tls.cpu", "Backlog of small batches, cached, TLS, broker CPU time, s/GiB", goal{}},
	{"sequential.p50", "One record at a time, p50, ms", goal{max: 1}},
	{"sequential.p99", "One record at a time, p99, ms", goal{}},
	{"rate.p50", "2,000 records/s, p50, ms", goal{}},
	{"rate.p99", "2,000 records/s, p99, ms", goal{}},
	{"rate.worst-p99", "2,000 records/s, worst p99 of the 10 s windows, ms", goal{}},
	{"rate.p99-variation", "2,000 records/s, worst ÷ median p99 of the 10 s windows", goal{max: 3, absolute: true}},
	{"rate.memory-variation", "2,000 records/s, peak ÷ median memory", goal{max: 1.3, absolute: true}},
	{"crash.stall", "Longest producer stall after a node is killed, s", goal{}},
	memoryRow("bulk", "saturating produce"),
	memoryRow("partitions", "1,000 partitions"),
	memoryRow("json", "compressed JSON"),
	memoryRow("tls", "TLS"),
	memoryRow("java", "Java tools"),
	memoryRow("backlog", "cached backlog"),
	memoryRow("sequential", "one record at a time"),
	memoryRow("rate", "2,000 records/s"),
	memoryRow("txn-20", "transactions"),
	memoryRow("commit", "offset commits"),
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

	value := median(values)
	unit := ""
	if len(baseline) > 0 && median(baseline) > 0 && !g.absolute {
		value /= median(baseline)
		unit = "×"
		ratio = formatNumber(value) + unit
	}

	switch {
	case unit == "" && !g.absolute:
		// A relative goal has no verdict without a baseline.
	case g.min > 0:
		verdict = fmt.Sprintf("≥ %g%s: %s", g.min, unit, formatVerdict(value >= g.min))
	case g.max > 0:
		verdict = fmt.Sprintf("≤ %g%s: %s", g.max, unit, formatVerdict(value <= g.max))
	}
	return ratio, verdict
}

var systemTitles = map[string]string{
	kafka: "Kafka " + kafkaVersion, kafkaFsync: "Kafka with fsync", troupe: "Troupe",
	troupeBadger: "Badger only", existing: "Existing cluster", kafkaTuned: "Tuned Kafka",
}

func (c *comparison) values(system, key string) (values []float64) {
	for _, r := range c.Runs {
		if v, ok := r.Values[key]; ok && r.System == system {
			values = append(values, v)
		}
	}
	return values
}

// evaluate returns the ratio and goal cells of a Troupe system.
func (c *comparison) evaluate(system string, r row) (ratio, verdict string) {
	if c.Options.Volume != nil && r.goal.modeledMin > 0 {
		r.goal.min = r.goal.modeledMin
	}

	ratio, verdict = r.goal.evaluate(c.values(system, r.key), c.values(kafka, r.key))
	shares := c.values(system, diskShareKey)
	if r.key == "bulk.steady" && len(shares) > 0 && median(shares) >= minDiskShare {
		verdict = fmt.Sprintf("≥ %d%% of the overwrite limit: met", minDiskShare)
	}
	return ratio, verdict
}

func (c *comparison) markdown() string {
	counts := map[string]int{}
	for _, r := range c.Runs {
		counts[r.System]++
	}
	systems := slices.DeleteFunc(append(slices.Clone(localSystems), existing),
		func(s string) bool { return counts[s] == 0 })

	header := []string{"Median (range)"}
	for _, s := range systems {
		header = append(header, fmt.Sprintf("%s, n=%d", systemTitles[s], counts[s]))
	}
	modes := slices.DeleteFunc([]string{troupe, troupeBadger}, func(s string) bool { return counts[s] == 0 })
	for _, s := range modes {
		header = append(header, systemTitles[s]+" ÷ Kafka", "Goal")
	}
	hasFsyncRatio := counts[troupe] > 0 && counts[kafkaFsync] > 0
	if hasFsyncRatio {
		header = append(header, systemTitles[troupe]+" ÷ "+systemTitles[kafkaFsync])
	}

	table := [][]string{header}
	for _, r := range rows {
		var cells []string
		for _, s := range systems {
			cells = append(cells, formatRange(c.values(s, r.key)))
		}

		if strings.Join(cells, "") != "" {
			for _, s := range modes {
				ratio, verdict := c.evaluate(s, r)
				cells = append(cells, ratio, verdict)
			}
			if hasFsyncRatio {
				ratio, _ := r.goal.evaluate(c.values(troupe, r.key), c.values(kafkaFsync, r.key))
				cells = append(cells, ratio)
			}
			table = append(table, append([]string{r.title}, cells...))
		}
	}

	text := c.heading("Steady-state comparison") + formatTable(table)
	for _, r := range c.Runs {
		if r.Failure != "" {
			text += fmt.Sprintf("- **%s, round %d is incomplete:** %.500q\n",
				systemTitles[r.System], r.Round, r.Failure)
		}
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

// plotRuns returns a chart with a line for each run in which selectWindows finds any windows.
func (c *comparison) plotRuns(
	title, xLabel string, selectWindows func(*run) []window, value func(window) float64,
) chart {
	ch := chart{title: title, xLabel: xLabel}
	if c.Options.Volume != nil {
		ch.xLabel += ", on modeled volumes"
	}

	for _, r := range c.Runs {
		if windows := selectWindows(r); len(windows) > 0 {
			ch.lines = append(ch.lines, line{system: r.System, points: overTime(windows, value)})
		}
	}
	return ch
}

func (c *comparison) charts() []chart {
	plot := func(title, load string, value func(window) float64) chart {
		return c.plotRuns(title, "seconds, including warm-up", func(r *run) []window { return r.Series[load] }, value)
	}
	return []chart{
		c.plotRuns("2,000 records/s, p99 of each 10 s window, ms", "seconds after warm-up",
			func(r *run) []window { return r.Series[rateIntervals] }, window.p99),
		c.plotRuns("2,000 records/s, resident memory, MiB", "seconds after warm-up",
			func(r *run) []window { return r.measuredWindows("rate") }, window.residentMiB),
		plot("Saturating produce, MiB/s", "bulk", window.mibPerSecond),
		plot("1,000 saturated partitions, MiB/s", "partitions", window.mibPerSecond),
		plot("Compressed JSON, end-to-end p50, ms", "json", window.p50).logarithmic(),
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
