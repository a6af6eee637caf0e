package steady

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const (
	buildWindows   = 4 // measured windows per workload
	minNoiseRounds = 3 // runs per build that are required to estimate the noise
)

var buildWorkloads = []string{"rate", "sequential", "bulk", "partitions", "backlog"}

// Metrics of a build comparison. Lower is better, except for throughput.
const (
	metricThroughput = "MiB/s"
	metricP50        = "p50, ms"
	metricP99        = "p99, ms"
	metricRecordCPU  = "CPU time, µs/record"
	metricByteCPU    = "CPU time, s/GiB"
	metricWrites     = "disk writes per node ÷ produced bytes"
	metricResident   = "resident memory of three nodes, MiB"
	metricStack      = "stack growth, % of CPU time"
)

var buildMetrics = []string{
	metricThroughput, metricP50, metricP99, metricRecordCPU, metricByteCPU, metricWrites, metricResident, metricStack,
}

// build is a binary and its results.
type build struct {
	Name     string               `json:"name"` // the command-line argument
	Versions Versions             `json:"versions"`
	Values   map[string][]float64 `json:"values"` // by row title, one per successful run

	path     string
	settings []cluster.Option
}

// buildComparison is the content of builds.json.
type buildComparison struct {
	environment
	Builds   []*build `json:"builds"` // the first is the baseline
	Failures []string `json:"failures,omitempty"`

	rounds  int
	only    []string
	profile bool
}

// buildsCommand returns the command that compares Troupe binaries.
func buildsCommand() *cobra.Command {
	o, b := &options{Producers: 1}, &buildComparison{}
	var c *cobra.Command
	c = o.newCommand("builds BASELINE BINARY[,setting=value...]...", "Compare Troupe binaries in alternating runs",
		func(ctx context.Context) error { return b.run(ctx, o, c.Flags().Args()) })
	c.Args = cobra.MinimumNArgs(2)
	f := c.Flags()
	f.Lookup("binary").Hidden = true
	f.DurationVar(&o.Window, "window", 2500*time.Millisecond, "duration of a window; each run measures four")
	f.Int64Var(&o.RetentionMiB, "retention-mib", 8, "retention of each bulk partition in MiB")
	f.IntVar(&b.rounds, "rounds", minNoiseRounds, "runs per binary and workload")
	f.StringSliceVar(&b.only, "only", buildWorkloads, "workloads to run")
	f.BoolVar(&b.profile, "profile", false, "write CPU profiles of node 1 to --out and report stack growth")
	return c
}

func (c *buildComparison) addBuild(arg string) (err error) {
	fields := strings.Split(arg, ",")
	b := &build{Name: arg, Values: map[string][]float64{}, settings: parseSettings(fields[1:])}
	if b.path, err = filepath.Abs(fields[0]); err != nil {
		return err
	}
	b.Versions, err = readVersions(b.path)
	c.Builds = append(c.Builds, b)
	return err
}

func (c *buildComparison) run(ctx context.Context, o *options, args []string) error {
	if o.Window <= 0 || c.rounds < 1 || o.RetentionMiB < 2 {
		return errors.New("--window and --rounds must be positive, and --retention-mib at least 2")
	}
	err := checkNames("--only", c.only, buildWorkloads...)
	for _, arg := range args {
		err = errors.Join(err, c.addBuild(arg))
	}
	if err != nil {
		return err
	}
	o.binary = c.Builds[0].path
	c.environment = o.describe()
	defer func() { fmt.Print(c.markdown()) }()
	for round := range c.rounds {
		for _, workload := range c.only {
			for i := range c.Builds {
				c.runOnce(ctx, o, workload, (i+round)%len(c.Builds), round)
				if err := errors.Join(o.save("builds", c), ctx.Err()); err != nil {
					return err
				}
			}
		}
	}
	if len(c.Failures) > 0 {
		return fmt.Errorf("%d runs failed", len(c.Failures))
	}
	return nil
}

// runOnce measures a workload on a new cluster, and records the results or the failure.
func (c *buildComparison) runOnce(ctx context.Context, o *options, workload string, index, round int) {
	b, name := c.Builds[index], fmt.Sprintf("%s-build%d-round%d", workload, index+1, round+1)
	settings := append(slices.Clone(b.settings), cluster.WithFlavor(cluster.Troupe{Binary: b.path}))
	start := time.Now()
	err := o.withTarget(ctx, 3, settings, func(t *target) {
		measure, saved := t.prepareBuildWorkload(workload), make(chan error, 1)
		if c.profile {
			go func() { saved <- t.saveProfile(name, buildWindows*t.Window) }()
		}
		w := measure()
		if w.Operations == 0 {
			t.Fatal("no operations completed")
		}
		values := summarizeBuildRun(workload, w)
		if c.profile {
			t.check(<-saved, "save the CPU profile")
		}
		t.killNodes()
		if c.profile {
			values[metricStack] = t.stackGrowthPercent(name)
		}
		for metric, v := range values {
			b.Values[workload+": "+metric] = append(b.Values[workload+": "+metric], v)
		}
		t.Logf("%s: %.1f MiB/s, p50 %.2f ms (%.0f s)", name, w.mibPerSecond(), w.P50, time.Since(start).Seconds())
	})
	if err != nil {
		Logf("%s failed: %v", name, err)
		c.Failures = append(c.Failures, fmt.Sprintf("%s failed: %v", name, err))
	}
}

// prepareBuildWorkload starts and warms up a workload, and returns the function that measures it.
func (t *target) prepareBuildWorkload(name string) func() window {
	var l *load
	switch name {
	case "rate":
		l = t.startOpenLoop(name, t.createTopic(name, partitions), 2000, 0, newDefaultRecord)
	case "sequential":
		l = t.startSequential()
	case "bulk":
		var topic string
		topic, l = t.startBulk()
		t.awaitRetention(topic, func() { t.sample(series{}, 1, l) })
	case "partitions":
		l = t.startSaturating(name, t.createTopic(name, busyPartitions), t.Producers)
		t.pause(t.Window)
	case "backlog":
		topic := t.createBacklog(32)
		t.readTopic(topic)
		return func() window { return t.readRepeatedly(topic, buildWindows*t.Window, func() {}) }
	}
	t.awaitStart(l)
	t.pause(t.Window)
	return func() window { return t.sample(series{}, buildWindows, l) }
}

// createBacklog returns a new topic that contains batches of at most four records.
func (t *target) createBacklog(sizeMiB int) string {
	topic := t.createTopic("backlog", partitions)
	cl := t.newClient(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(5*recordBytes))
	defer cl.Close()
	t.produceAll(cl, sizeMiB*MiB/recordBytes, func(int) *kgo.Record { return newRecord(recordBytes) })
	return topic
}

func summarizeBuildRun(workload string, w window) map[string]float64 {
	values := map[string]float64{metricResident: w.residentMiB()}
	if len(w.latencies) > 0 {
		values[metricP50], values[metricP99] = w.P50, w.P99
		values[metricRecordCPU] = 1e6 * w.Usage.CPU / float64(w.Operations)
	} else {
		values[metricThroughput], values[metricByteCPU] = w.mibPerSecond(), 1024*w.Usage.CPU/w.sizeMiB()
	}
	if workload != "backlog" {
		values[metricWrites] = mib(w.Usage.Written) / 3 / w.sizeMiB()
	}
	return values
}

// newstackLine captures the cumulative percentage of runtime.newstack in the output of pprof -top.
var newstackLine = regexp.MustCompile(`(?m)([\d.]+)%\s+runtime\.newstack$`)

// stackGrowthPercent returns the share of runtime.newstack in a profile from saveProfile.
func (t *target) stackGrowthPercent(name string) float64 {
	top, err := exec.CommandContext(t.ctx, "go", "tool", "pprof", "-top", "-nodefraction=0", "-symbolize=none",
		filepath.Join(t.out, name+".pprof")).Output()
	t.check(err, "run go tool pprof")
	m := newstackLine.FindSubmatch(top)
	if m == nil {
		return 0
	}
	percent, err := strconv.ParseFloat(string(m[1]), 64)
	t.check(err, "parse the output of pprof")
	return percent
}

// formatChange compares two medians. The difference exceeds the noise if the ranges do not overlap.
func formatChange(values, baseline []float64, higherIsBetter bool) string {
	if len(values) == 0 || len(baseline) == 0 || median(baseline) == 0 {
		return ""
	}
	change, verdict := median(values)/median(baseline)-1, "**worse**"
	switch {
	case min(len(values), len(baseline)) < minNoiseRounds:
		verdict = "too few runs"
	case slices.Min(values) <= slices.Max(baseline) && slices.Min(baseline) <= slices.Max(values):
		verdict = "within noise"
	case (change > 0) == higherIsBetter:
		verdict = "**better**"
	}
	return fmt.Sprintf("%+.0f%%, %s", 100*change, verdict)
}

func (c *buildComparison) markdown() string {
	table := [][]string{{"Median (range)", c.Builds[0].Name}}
	for _, b := range c.Builds[1:] {
		table[0] = append(table[0], b.Name, "Change")
	}
	for _, workload := range c.only {
		for _, metric := range buildMetrics {
			title := workload + ": " + metric
			baseline := c.Builds[0].Values[title]
			cells := []string{title, formatRange(baseline)}
			for _, b := range c.Builds[1:] {
				values := b.Values[title]
				cells = append(cells, formatRange(values), formatChange(values, baseline, metric == metricThroughput))
			}
			if strings.Join(cells[1:], "") != "" {
				table = append(table, cells)
			}
		}
	}
	text := c.heading("Comparison of builds") + formatTable(table)
	for _, failure := range c.Failures {
		text += "- " + failure + "\n"
	}
	return text
}

func (*buildComparison) charts() []chart { return nil }
