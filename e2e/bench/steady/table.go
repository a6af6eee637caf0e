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
	{"java.consumed", "Java consumer tool, MiB/s", withRatio},
	{"low-rate.p50", "Low-rate topic during saturation, p50, ms", withRatio},
	{"low-rate.p99", "Low-rate topic during saturation, p99, ms", withRatio},
	{"low-rate.cold", "Cold read of the low-rate topic, MiB/s", withRatio},
	{"low-rate.amplification", "Cold read of the low-rate topic, disk reads ÷ size", noRatio},
	{"backlog.amplification", "Cold read of the backlog, disk reads ÷ size", noRatio},
	{"backlog.cold", "Backlog of small batches, cold, MiB/s", withRatio},
	{"backlog.cached", "Backlog of small batches, cached, MiB/s", withRatio},
	{"backlog.cpu", "Backlog of small batches, cached, broker CPU time, s/GiB", withRatio},
	{"backlog-tls.cached", "Backlog of small batches, cached, TLS, MiB/s", withRatio},
	{"backlog-tls.cpu", "Backlog of small batches, cached, TLS, broker CPU time, s/GiB", withRatio},
	{"sequential.p50", "One record at a time, p50, ms", withRatio},
	{"sequential.p99", "One record at a time, p99, ms", withRatio},
	{"rate.p50", "2,000 records/s, p50, ms", withRatio},
	{"rate.p99", "2,000 records/s, p99, ms", withRatio},
	{"rate.worst-p99", "2,000 records/s, worst p99 of the 10 s windows, ms", withRatio},
	{"rate.p99-variation", "2,000 records/s, worst ÷ median p99 of the 10 s windows", noRatio},
	{"rate.memory-variation", "2,000 records/s, peak ÷ median memory", noRatio},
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
