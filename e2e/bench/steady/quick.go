package steady

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
)

var quickWorkloads = []string{"sequential", "rate", "end-to-end", "throughput"}

// quickRun measures one Troupe cluster with a fixed warm-up. It is the content of bench.json.
type quickRun struct {
	environment
	Partitions int32         `json:"partitions"`
	BatchKiB   int32         `json:"batch_kib"`
	Linger     time.Duration `json:"linger_ns,omitempty"`
	Settings   []string      `json:"settings,omitempty"`
	Series     series        `json:"series"`

	windows int
	rates   []int
	only    []string
	profile bool
	loads   []string   // names in execution order
	rows    [][]string // of the result table
	notes   string     // results that are not loads
}

// Command returns the root command, which runs a short benchmark. The other benchmarks are its
// subcommands.
func Command() *cobra.Command {
	o := &options{}
	q := &quickRun{Series: series{}}
	c := o.newCommand("bench", "Measure produce and fetch throughput and latency on three nodes",
		func(ctx context.Context) error { return q.run(ctx, o) })

	o.addWindowFlag(c)
	o.addVolumeFlag(c)
	f := c.Flags()
	f.IntVar(&q.windows, "windows", 3, "measured windows per workload, after one warm-up window")
	f.Int32Var(&q.Partitions, "partitions", partitions, "partitions per topic; the sequential workload uses 1")
	f.IntSliceVar(&q.rates, "rates", []int{2000, 8000, 20000}, "open-loop rates in records per second")
	f.DurationVar(&q.Linger, "linger", 0, "linger of the producer in the rate workload")
	f.Int32Var(&q.BatchKiB, "batch-kib", maxBatchBytes>>10, "maximum size of a batch in KiB")
	f.StringSliceVar(&q.only, "only", quickWorkloads, "workloads to run")
	f.StringArrayVar(&q.Settings, "set", nil, "setting to apply to every node, as name=value (repeatable)")
	f.BoolVar(&q.profile, "profile", false, "write a CPU profile of node 1 for each workload to --out")

	c.AddCommand(compareCommand(), buildsCommand(), memoryCommand(), storeCommand(),
		scaleCommand(), soakCommand(), growthCommand(), compactionCommand(), mirrorCommand(), networkCommand(),
		featuresCommand())
	return c
}

func (q *quickRun) run(ctx context.Context, o *options) error {
	if o.Window <= 0 || q.windows < 1 || q.Partitions < 1 || slices.Min(q.rates) < 1 {
		return errors.New("--window, --windows, --partitions and --rates must be positive")
	}
	if err := checkNames("--only", q.only, quickWorkloads...); err != nil {
		return err
	}

	q.environment = o.describe()
	return o.withTarget(ctx, 3, parseSettings(q.Settings), func(t *target) {
		t.clientOptions = []kgo.Opt{kgo.ProducerBatchMaxBytes(q.BatchKiB << 10)}
		q.measureDisk(t)
		for _, name := range q.only {
			q.runWorkload(t, name)
			t.deleteTopics()
		}

		fmt.Print(q.markdown())
		t.check(o.save("bench", q), "save results")
	})
}

func (q *quickRun) runWorkload(t *target, name string) {
	if name == "sequential" {
		q.measureLoad(t, t.startSequential())
		return
	}

	topic := t.createTopic(name, q.Partitions)
	switch name {
	case "rate":
		for _, rate := range q.rates {
			q.measureLoad(t, t.startOpenLoop(fmt.Sprint("rate-", rate), topic, rate, q.Linger, newDefaultRecord))
		}
	case "end-to-end":
		q.measureEndToEnd(t, topic)
	case "throughput":
		q.measureLoad(t, t.startSaturating(name, topic, 1))
		size, seconds := t.readTopic(topic)
		q.notes += fmt.Sprintf("- One consumer read the throughput topic at %.0f MiB/s.\n", size/seconds)
	}
}

// measureEndToEnd measures the time from each record's scheduled send until a consumer receives it.
func (q *quickRun) measureEndToEnd(t *target, topic string) {
	producer := t.startOpenLoop("producer", topic, 1000, 0, newTimedRecord)
	defer producer.stop()
	q.measureLoad(t, t.startConsumers("end-to-end", t.newClient(kgo.ConsumeTopics(topic))))
	t.check(context.Cause(producer.ctx), "produce")
}

// measureLoad warms up l, adds its results to the table and stops it.
func (q *quickRun) measureLoad(t *target, l *load) {
	defer l.stop()
	t.Logf("measuring %s", l.name)
	t.awaitStart(l)

	// The first window is the warm-up. It appears in the plot, but not in the table.
	t.sample(q.Series, 1, l)

	if q.profile {
		saved := make(chan error, 1)
		go func() { saved <- t.saveProfile(l.name, time.Duration(q.windows)*t.Window) }()
		defer func() { t.check(<-saved, "save the CPU profile") }()
	}

	w := t.sample(q.Series, q.windows, l)
	produced := w.sizeMiB()
	var p50, p99, cpu string
	if len(w.latencies) > 0 {
		p50, p99 = formatNumber(w.P50), formatNumber(w.P99)
	} else { // At a fixed rate, batches shrink until the brokers use the available CPU.
		cpu = formatNumber(1024 * w.Usage.CPU / produced)
	}

	writesPerByte := mib(w.Usage.Written) / float64(len(t.nodes())) / produced
	q.loads = append(q.loads, l.name)
	q.rows = append(q.rows, []string{
		l.name, formatNumber(w.rate()), formatNumber(w.mibPerSecond()), p50, p99, cpu,
		formatNumber(writesPerByte), formatNumber(w.residentMiB()),
	})
}

// saveProfile records a CPU profile of the first node. Unlike other methods of target, it may be
// called on any goroutine.
func (t *target) saveProfile(name string, d time.Duration) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", t.nodes()[0].MetricsAddr(), math.Ceil(d.Seconds()))
	resp, err := (&http.Client{Timeout: d + requestTimeout}).Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, resp.Status)
	}

	profile, err := io.ReadAll(resp.Body)
	return errors.Join(err, os.WriteFile(filepath.Join(t.out, name+".pprof"), profile, 0o644))
}

// measureDisk measures synchronous appends to one file, as a baseline for the workloads.
func (q *quickRun) measureDisk(t *target) {
	f, err := os.CreateTemp(diskDir(t.nodes()[0]), "troupe-bench-disk-")
	t.check(err, "create a file")
	defer os.Remove(f.Name())
	defer f.Close()

	for _, size := range []int{16 << 10, 1 << 20} {
		var latencies []time.Duration
		block := newRecord(size).Value
		begin := time.Now()
		for time.Since(begin) < t.Window/4 {
			start := time.Now()
			_, err := f.Write(block)
			t.check(errors.Join(err, f.Sync()), "write "+f.Name())
			latencies = append(latencies, time.Since(start))
		}

		rate := mib(int64(len(latencies)*size)) / time.Since(begin).Seconds()
		l := summarizeLatencies(latencies)
		q.notes += fmt.Sprintf("- Disk baseline, append and fsync of %d KiB: %.0f MiB/s, p50 %.2f ms, p99 %.2f ms.\n",
			size>>10, rate, l.P50, l.P99)
	}
}

func (q *quickRun) markdown() string {
	return q.heading(fmt.Sprintf("Short benchmark with %d partitions", q.Partitions)) + formatTable(append([][]string{{
		"Workload", "Records/s", "MiB/s", "p50, ms", "p99, ms", "Broker CPU time, s/GiB",
		"Disk writes per node ÷ produced bytes", "Resident memory of three nodes, MiB",
	}}, q.rows...)) + q.notes
}

func (q *quickRun) charts() (charts []chart) {
	for _, name := range q.loads {
		charts = append(charts, chart{
			title: name + ", records/s", xLabel: "seconds, including warm-up",
			lines: []line{{system: troupe, points: overTime(q.Series[name], window.rate)}},
		})
	}
	return charts
}
