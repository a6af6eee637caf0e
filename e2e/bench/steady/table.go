package steady

import (
	"fmt"
	"slices"
	"strings"
)

// row is a line of the comparison table.
type row struct {
	key, title string
	scale      rowScale
}

// rowScale selects whether a row is compared with Kafka's.
type rowScale int

const (
	withRatio rowScale = iota
	noRatio            // the value describes the disk, or is itself a ratio
)

const diskShareKey = "bulk.disk-share"

func memoryRow(load, title string) row {
	return row{
		key:   load + ".resident",
		title: "Resident memory of three nodes, " + title + ", MiB",
		scale: withRatio,
	}
}

func probeRow(load, title string) row {
	return row{key: load + ".probe", title: "Longest sync of the disk probe, " + title + ", ms", scale: noRatio}
}

var rows = []row{
	{"disk.append", "Disk limit, append, MiB/s", noRatio},
	{"disk.overwrite", "Disk limit, overwrite, MiB/s", noRatio},
	{"disk.latency", "Disk latency, synchronous 4 KiB overwrite, p50, ms", noRatio},
	{"bulk.initial", "Saturating produce, first 2 windows (not warmed up), MiB/s", withRatio},
	{"bulk.steady", "Saturating produce, retention active, MiB/s", withRatio},
	{diskShareKey, "Throughput of the replicas on one disk, % of the overwrite limit", withRatio},
	{"bulk.sustained", "Throughput with retention ÷ initial throughput", noRatio},
	{"bulk.cpu", "Broker CPU time with retention, s/GiB", withRatio},
	{"partitions.steady", "1,000 saturated partitions, MiB/s", withRatio},
	{"partitions.cpu", "1,000 saturated partitions, broker CPU time, s/GiB", withRatio},
	{"partitions.writes", "1,000 saturated partitions, disk writes per node ÷ produced bytes", withRatio},
	{"json.rate", "Compressed JSON, records/s delivered to two consumers", withRatio},
	{"json.p50", "Compressed JSON, end-to-end p50, ms", withRatio},
	{"json.p99", "Compressed JSON, end-to-end p99, ms", withRatio},
	{"tls.steady", "TLS, saturating produce, MiB/s", withRatio},
	{"tls.consumed", "TLS, concurrent consumer, MiB/s", withRatio},
	{"tls.cpu", "TLS, broker CPU time, s/GiB produced", withRatio},
	{"java.produced", "Java producer tool, MiB/s", withRatio},
	{"java.p50", "Java producer tool, p50, ms", withRatio},
	{"java.p99", "Java producer tool, p99, ms", withRatio},
	{"java-defaults.produced", "Java producer tool, default settings, MiB/s", withRatio},
	{"java-defaults.p50", "Java producer tool, default settings, p50, ms", withRatio},
	{"java-defaults.p99", "Java producer tool, default settings, p99, ms", withRatio},
	{"java.consumed", "Java consumer tool, MiB/s", withRatio},
	{"low-rate.p50", "Low-rate topic during saturation, p50, ms", withRatio},
	{"low-rate.p99", "Low-rate topic during saturation, p99, ms", withRatio},
	{"low-rate.cold", "Cold read of the low-rate topic, MiB/s", withRatio},
	{"low-rate.amplification", "Cold read of the low-rate topic, disk reads ÷ size", noRatio},
	{"backlog.amplification", "Cold read of the backlog, disk reads ÷ size", noRatio},
	{"backlog.cold", "Backlog of small batches, cold, MiB/s", withRatio},
	{"backlog.cold-cpu", "Backlog of small batches, cold, broker CPU time, s/GiB", withRatio},
	{"backlog.cached", "Backlog of small batches, cached, MiB/s", withRatio},
	{"backlog.cpu", "Backlog of small batches, cached, broker CPU time, s/GiB", withRatio},
	{"backlog-tls.cached", "Backlog of small batches, cached, TLS, MiB/s", withRatio},
	{"backlog-tls.cpu", "Backlog of small batches, cached, TLS, broker CPU time, s/GiB", withRatio},
	{"queue.steady", "Queue with a backlog, MiB/s", withRatio},
	{"queue.cpu", "Queue with a backlog, broker CPU time, s/GiB", withRatio},
	{"sequential.p50", "One record at a time, p50, ms", withRatio},
	{"sequential.p99", "One record at a time, p99, ms", withRatio},
	{"rate.p50", "2,000 records/s, p50, ms", withRatio},
	{"rate.p99", "2,000 records/s, p99, ms", withRatio},
	{"rate.worst-p99", "2,000 records/s, worst p99 of the 10 s windows, ms", withRatio},
	{"rate.p99-variation", "2,000 records/s, worst ÷ median p99 of the 10 s windows", noRatio},
	{"rate.memory-variation", "2,000 records/s, peak ÷ median memory", noRatio},
	{"pause.worst-p99", "One disk pauses for 3 s, worst p99 of a pause, ms", withRatio},
	{"pause.max", "One disk pauses for 3 s, longest acknowledgement, ms", withRatio},
	{"pause.max-delivery", "One disk pauses for 3 s, longest delivery, ms", withRatio},
	{"crash.stall", "Longest producer stall after a node is killed, s", withRatio},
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
	{"uniform.reads", "Disk reads with uniform retention, % of writes", noRatio},
	{"mixed.reads", "Disk reads with mixed retention, % of writes", withRatio},
	{"bulk.writes", "Disk writes per node ÷ produced bytes", withRatio},
	{"disk", "Disk usage of the largest saturated node, MiB", withRatio},
	{"txn-1.rate", "Transactions per second, 1 producer", withRatio},
	{"txn-1.p50", "Transaction commit, 1 producer, p50, ms", withRatio},
	{"txn-20.rate", "Transactions per second, 20 producers", withRatio},
	{"txn-20.p99", "Transaction commit, 20 producers, p99, ms", withRatio},
	{"commit.p50", "Offset commit, p50, ms", withRatio},
	{"commit.p99", "Offset commit, p99, ms", withRatio},
	{"group.join", "Rebalance after 100 members join, s", withRatio},
	{"group.leave", "Rebalance after 1 of 100 members leaves, s", withRatio},
	probeRow("rate", "2,000 records/s"),
	probeRow("pause", "paused disks"),
	probeRow("sequential", "one record at a time"),
	probeRow("json", "compressed JSON"),
	probeRow("low-rate", "low-rate topic during saturation"),
	probeRow("java", "Java producer tool"),
	probeRow("java-defaults", "Java producer tool with default settings"),
	probeRow("txn-1", "1 transactional producer"),
	probeRow("txn-20", "20 transactional producers"),
	probeRow("commit", "offset commits"),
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

// formatRatio returns the median of system divided by that of baseline. It returns an empty cell if
// the row has no ratio or a measurement is missing.
func (c *comparison) formatRatio(r row, system, baseline string) string {
	values, baseValues := c.values(system, r.key), c.values(baseline, r.key)
	isMeasured := len(values) > 0 && len(baseValues) > 0 && median(baseValues) > 0
	if r.scale == noRatio || !isMeasured {
		return ""
	}
	return formatNumber(median(values)/median(baseValues)) + "×"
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
		header = append(header, systemTitles[s]+" ÷ Kafka")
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
				cells = append(cells, c.formatRatio(r, s, kafka))
			}
			if hasFsyncRatio {
				cells = append(cells, c.formatRatio(r, troupe, kafkaFsync))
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

// plotLatency is like plotRuns, but adds a dashed line for each run's disk probe.
func (c *comparison) plotLatency(
	title, xLabel string, selectWindows func(*run) []window, value func(window) float64,
) chart {
	ch := c.plotRuns(title, xLabel, selectWindows, value).logarithmic()
	for _, probe := range c.plotRuns(title, xLabel, selectWindows, window.probeMax).lines {
		if slices.ContainsFunc(probe.points, func(p point) bool { return p.y > 0 }) {
			probe.dashed = true
			ch.lines = append(ch.lines, probe)
			ch.note = "dashed: longest sync of the disk probe"
		}
	}
	return ch
}

func (c *comparison) charts() []chart {
	const withWarmUp, afterWarmUp = "seconds, including warm-up", "seconds after warm-up"
	all := func(load string) func(*run) []window {
		return func(r *run) []window { return r.Series[load] }
	}
	measured := func(load string) func(*run) []window {
		return func(r *run) []window { return r.measuredWindows(load) }
	}
	plot := func(title, load string, value func(window) float64) chart {
		return c.plotRuns(title, withWarmUp, all(load), value)
	}
	plotP99 := func(title, load string) chart {
		return c.plotLatency(title+", p99, ms", withWarmUp, all(load), window.p99)
	}

	return []chart{
		c.plotLatency("2,000 records/s, p99 of each 10 s window, ms", afterWarmUp, all(rateIntervals), window.p99),
		c.plotLatency("One disk pauses at a time, longest acknowledgement, ms", afterWarmUp, measured("pause"),
			window.maxLatency),
		c.plotRuns("2,000 records/s, resident memory, MiB", afterWarmUp, measured("rate"), window.residentMiB),
		plot("Saturating produce, MiB/s", "bulk", window.mibPerSecond),
		plot("1,000 saturated partitions, MiB/s", "partitions", window.mibPerSecond),
		plotP99("Compressed JSON, end-to-end", "json"),
		plotP99("Low-rate topic during saturation", "low-rate"),
		plot("Resident memory during saturation, MiB", "bulk", window.residentMiB),
		plot("Disk usage during saturation, MiB", "bulk", window.diskMiB),
		plot("2,000 records/s, p50, ms", "rate", window.p50).logarithmic(),
		plotP99("One record at a time", "sequential"),
		plot("Transactions per second, 20 producers", "txn-20", window.rate),
		plot("2,000 records/s, JIT share of broker CPU time, %", "rate", window.jitPercent),
		plotP99("Offset commit", "commit"),
	}
}
