package steady

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/volume"
)

const kafkaVersion = "4.4.0"

// System names.
const (
	kafka        = "kafka"
	kafkaFsync   = "kafka-fsync"
	troupe       = "troupe"
	troupeBadger = "troupe-badger"
	existing     = "existing"
)

var localSystems = []string{kafka, kafkaFsync, troupe, troupeBadger}

// comparison is the content of comparison.json.
type comparison struct {
	environment
	Fingerprint string `json:"fingerprint"` // of the binary, Java and all flags that affect a run
	Runs        []*run `json:"runs"`        // in execution order
}

// run holds the results of one system in one round.
type run struct {
	System        string             `json:"system"`
	Round         int                `json:"round"`
	Started       time.Time          `json:"started"`
	Values        map[string]float64 `json:"values"` // by row key
	Warnings      []string           `json:"warnings,omitempty"`
	WarmUpWindows map[string]int     `json:"warm_up_windows"`
	Series        series             `json:"series"`
	Completed     []string           `json:"completed,omitempty"` // workloads
	Failure       string             `json:"failure,omitempty"`   // set if the run must be resumed
}

type compareOptions struct {
	options
	rounds        int
	systems, only []string
	networkFile   string

	javaVersion string
	tlsListener cluster.Option
	tlsClient   *tls.Config
	sharedKafka func() (*cluster.Cluster, []*volume.Volume) // starts the cluster on the first call
	results     *comparison                                 // set by runRounds
}

// compareCommand returns the command that compares Troupe with Apache Kafka.
func compareCommand() *cobra.Command {
	o := &compareOptions{options: options{Window: 2500 * time.Millisecond}}
	c := o.newCommand("kafka", "Compare Troupe with Apache Kafka in steady state, resuming from --out", o.compare)
	o.addLoadFlags(c)
	o.addVolumeFlag(c)

	f := c.Flags()
	f.IntVar(&o.rounds, "rounds", 1, "total runs per system; 0 only regenerates the table and plots")
	f.StringSliceVar(&o.systems, "systems", localSystems, "systems to measure")
	f.IntVar(&o.JSONRate, "json-rate", 1000, "records per second in the json workload")
	f.DurationVar(&o.RateDuration, "rate-duration", 5*time.Minute, "measured duration of the rate workload")
	f.IntVar(&o.BacklogMiB, "backlog-mib", 1024, "size of the topics of the backlog and queue workloads in MiB")
	f.IntVar(&o.Kills, "kills", defaultKills, "number of kills in the crash workload")
	f.IntVar(&o.JITFactor, "jit-factor", 1, "multiplier of the warm-up limits; 0 warms up for two windows")
	f.StringSliceVar(&o.only, "only", workloadNames(), "workloads to run")
	f.StringSliceVar(&o.Brokers, "brokers", nil, "saturate and measure this existing cluster instead (host:port)")
	f.StringVar(&o.networkFile, "network-results", "",
		"network.json of the network benchmark, whose main results are added to the summary plot")
	c.MarkFlagsMutuallyExclusive("brokers", "systems")
	c.MarkFlagsMutuallyExclusive("brokers", "volume")

	return c
}

func workloadNames() (names []string) {
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return names
}

func checkNames(flag string, names []string, valid ...string) error {
	for _, name := range names {
		if !slices.Contains(valid, name) {
			return fmt.Errorf("%s: unknown value %q: must be one of %s", flag, name, strings.Join(valid, ", "))
		}
	}
	return nil
}

func (o *compareOptions) compare(ctx context.Context) error {
	if err := errors.Join(checkNames("--only", o.only, workloadNames()...),
		checkNames("--systems", o.systems, localSystems...)); err != nil {
		return err
	}
	if o.rounds < 0 || o.JITFactor < 0 {
		return errors.New("--rounds and --jit-factor must not be negative")
	}
	if o.JSONRate < 1 || o.BacklogMiB < 1 || o.Kills < 1 {
		return errors.New("--json-rate, --backlog-mib and --kills must be positive")
	}
	if o.RateDuration < max(latencyInterval, o.Window) {
		return fmt.Errorf("--rate-duration must be at least %s", max(latencyInterval, o.Window))
	}

	if len(o.Brokers) > 0 {
		o.systems = []string{existing}
	}
	o.javaVersion = readJavaVersion(ctx)

	return withHost(func(h *Host) (err error) {
		if o.tlsListener, o.tlsClient, err = setUpTLS(h); err != nil {
			return fmt.Errorf("create a TLS certificate: %w", err)
		}
		// All Kafka runs share one cluster, because its JVMs can take longer than a run to warm up.
		o.sharedKafka = sync.OnceValues(func() (*cluster.Cluster, []*volume.Volume) { return o.startKafka(ctx, h) })
		return o.runRounds(ctx, o.measureRun)
	})
}

// findRun returns the run of a system in a round, and adds it if it is missing.
func (c *comparison) findRun(system string, round int) (r *run, added bool) {
	for _, r := range c.Runs {
		if r.System == system && r.Round == round {
			return r, false
		}
	}

	r = &run{
		System: system, Round: round, Started: time.Now().UTC(),
		Values: map[string]float64{}, WarmUpWindows: map[string]int{}, Series: series{},
	}
	c.Runs = append(c.Runs, r)
	return r, true
}

// systemOrder returns the systems of a round, which is counted from 1. Their order rotates.
func (o *compareOptions) systemOrder(round int) []string {
	first := (round - 1) % max(1, len(o.systems))
	return slices.Concat(o.systems[first:], o.systems[:first])
}

// runRounds executes the missing and failed runs and saves the results after each. It continues
// after a failed run.
func (o *compareOptions) runRounds(ctx context.Context, execute func(context.Context, *run) error) error {
	c, err := o.loadComparison()
	if err != nil {
		return err
	}
	o.results = c

	var failures error
	for round := range o.rounds {
		for _, system := range o.systemOrder(round + 1) {
			if ctx.Err() != nil {
				break
			}

			r, added := c.findRun(system, round+1)
			if !added && r.Failure == "" {
				continue
			}

			// Each workload saves the run, which must be resumed if this process is killed.
			r.Failure = "the run has not finished"
			err := execute(ctx, r)
			r.Failure = ""
			if err != nil {
				r.Failure = err.Error()
				failures = errors.Join(failures, fmt.Errorf("round %d, %s: %w", r.Round, system, err))
			}

			if err := o.saveComparison(c); err != nil {
				return err
			}
		}
	}

	fmt.Print(c.markdown())
	return errors.Join(failures, ctx.Err(), o.saveComparison(c))
}

// saveComparison writes the full report and, if Troupe and Kafka both have results, the summary
// plot.
func (o *compareOptions) saveComparison(c *comparison) error {
	if err := o.save("comparison", c); err != nil {
		return err
	}

	bars := c.summaryBars()
	if len(bars) == 0 {
		return nil
	}

	if o.networkFile != "" {
		var network networkReport
		text, err := os.ReadFile(o.networkFile)
		if err := cmp.Or(err, json.Unmarshal(text, &network)); err != nil {
			return fmt.Errorf("--network-results: %w", err)
		}
		bars = append(bars, network.summaryBars()...)
	}

	path := filepath.Join(o.out, o.reportName("summary")+".svg")
	return os.WriteFile(path, []byte(renderSummary(bars)), 0o644)
}

// loadComparison returns the saved comparison, or a new comparison if it has no results.
func (o *compareOptions) loadComparison() (*comparison, error) {
	c := &comparison{}
	path := filepath.Join(o.out, o.reportName("comparison")+".json")
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, c)
	}
	canStartNew := o.rounds != 0 && errors.Is(err, fs.ErrNotExist)
	if err != nil && !canStartNew {
		return nil, fmt.Errorf("load %s: %w", path, err)
	}

	// Without rounds, the command only regenerates the report, so the binary and flags need not
	// match.
	if o.rounds == 0 {
		return c, nil
	}

	var binary []byte
	if len(o.Brokers) == 0 {
		if binary, err = os.ReadFile(o.binary); err != nil {
			return nil, fmt.Errorf("--binary: %w", err)
		}
	}

	fingerprint := fmt.Sprintf("%x", sha256.Sum256(
		fmt.Appendln(binary, kafkaVersion, o.Window, o.RetentionMiB, o.Producers, o.JSONRate, o.JITFactor,
			o.Brokers, o.only, o.Volume, o.RateDuration, o.BacklogMiB, o.Kills, o.javaVersion)))

	c.Runs = slices.DeleteFunc(c.Runs, func(r *run) bool { return r.Failure != "" && len(r.Values) == 0 })
	if len(c.Runs) == 0 {
		c = &comparison{environment: o.describe(), Fingerprint: fingerprint}
		c.Versions.Java = o.javaVersion
		return c, nil
	}

	if c.Fingerprint != fingerprint {
		return nil, fmt.Errorf("%s was measured with another binary, Java version or flags; choose a new --out", path)
	}
	failed := slices.ContainsFunc(c.Runs, func(r *run) bool { return r.Failure != "" })
	if len(o.Brokers) > 0 && len(c.Runs) >= o.rounds && !failed { // the cluster may have changed since
		return nil, fmt.Errorf("%s already has all runs; choose a new --out to measure the cluster again", path)
	}
	return c, nil
}

// startKafka starts three brokers. The internal topics are small, so that idle partitions cannot
// add much to Kafka's replication latency.
func (o *compareOptions) startKafka(ctx context.Context, h *Host) (*cluster.Cluster, []*volume.Volume) {
	jars, err := cluster.KafkaJars(ctx, kafkaVersion)
	if err != nil {
		h.Fatal(err)
	}

	volumes, onVolumes := o.mountVolumes(h, 3)
	c := startCluster(h, 3, cluster.WithFlavor(cluster.Kafka{Jars: jars, Stock: true}), o.tlsListener, onVolumes,
		cluster.Set("offsets.topic.num.partitions", "3"), cluster.Set("transaction.state.log.num.partitions", "3"),
		cluster.Set("share.coordinator.state.topic.num.partitions", "3"))
	return c, volumes
}

func isKafka(system string) bool { return system == kafka || system == kafkaFsync }

// kafkaFor returns the Kafka cluster for a workload. A cluster that is not shared runs until h
// finishes.
func (o *compareOptions) kafkaFor(ctx context.Context, h *Host, w workload) (*cluster.Cluster, []*volume.Volume) {
	if !w.killsNode {
		return o.sharedKafka()
	}
	return o.startKafka(ctx, h)
}

// withSystem calls f with the workload's Kafka cluster, the existing cluster or a new Troupe
// cluster.
func (o *compareOptions) withSystem(ctx context.Context, system string, w workload, f func(*target)) error {
	if isKafka(system) {
		return withHost(func(h *Host) error { // converts a failed start to an error
			c, volumes := o.kafkaFor(ctx, h, w)
			return o.withCluster(ctx, c, volumes, func(t *target) {
				t.setKafkaFsync(system == kafkaFsync)
				f(t)
			})
		})
	}

	settings := []cluster.Option{o.tlsListener}
	if system == troupeBadger {
		settings = append(settings, cluster.Set("disk.extents.enabled", "false"))
	}
	return o.withTarget(ctx, 3, settings, func(t *target) {
		f(t)
		t.killNodes()
	})
}

func (t *target) setKafkaFsync(enabled bool) {
	flush := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "log.flush.interval.messages"}
	if enabled {
		flush.Op = kadm.SetConfig
		flush.Value = new("1")
	}

	altered, err := t.admin.AlterBrokerConfigs(t.ctx, []kadm.AlterConfig{flush})
	t.check(err, "set "+flush.Name)
	t.check(altered[0].Err, "set "+flush.Name)
}

// prepareData calls write, which is not measured, and flushes the disks. Kafka with fsync does not
// sync each of these writes, because filling a topic would take minutes on a volume.
func (r *runner) prepareData(write func()) {
	if r.System == kafkaFsync {
		r.setKafkaFsync(false)
	}
	write()
	syncDisks()
	if r.System == kafkaFsync {
		r.setKafkaFsync(true)
	}
}

func (o *compareOptions) measureRun(ctx context.Context, r *run) error {
	ticks := readCPUTicks()
	err := o.runWorkloads(ctx, r, func(w workload) error {
		return o.withSystem(ctx, r.System, w, func(t *target) {
			clusterIsReused := !t.isLocalTroupe() && !w.killsNode
			if clusterIsReused {
				defer t.deleteTopics()
			}
			if w.measuresLatency {
				t.startDiskProbe()
			}
			w.run(&runner{target: t, run: r, tls: o.tlsClient})
		})
	})

	if stolen := readCPUTicks().stolenSince(ticks); stolen >= 0.05 {
		r.warn("CPU steal time was %.0f%%", 100*stolen)
	}

	if isKafka(r.System) && ctx.Err() == nil {
		err = errors.Join(err, withHost(func(*Host) error {
			c, volumes := o.sharedKafka()
			return o.withCluster(ctx, c, volumes, func(t *target) { o.quiesceKafka(t, r) })
		}))
	}
	return err
}

// runWorkloads measures the selected workloads that r has not completed, and saves the results
// after each. It continues after a failure.
func (o *compareOptions) runWorkloads(ctx context.Context, r *run, measure func(workload) error) (failures error) {
	for _, w := range workloads {
		pending := slices.Contains(o.only, w.name) && !slices.Contains(r.Completed, w.name)
		skipped := slices.Contains(w.skippedOn, r.System) || w.needsVolumes && o.Volume == nil
		if !pending || skipped || ctx.Err() != nil {
			continue
		}

		Logf("round %d, %s, %.0f s: %s", r.Round, r.System, time.Since(r.Started).Seconds(), w.name)
		if err := measure(w); err != nil {
			Logf("%s failed: %v", w.name, err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", w.name, err))
			continue
		}
		r.Completed = append(r.Completed, w.name)
		failures = errors.Join(failures, o.saveComparison(o.results))
	}
	return errors.Join(failures, ctx.Err())
}

// quiesceKafka keeps Kafka from disturbing the next run. It waits for delayed file deletion if
// another run may need the cluster, and removes the cluster otherwise.
func (o *compareOptions) quiesceKafka(t *target, r *run) {
	order := o.systemOrder(r.Round)
	laterSystems := order[slices.Index(order, r.System)+1:]
	mayRunAgain := r.Round < o.rounds || slices.ContainsFunc(laterSystems, isKafka)
	if mayRunAgain {
		for start := time.Now(); t.diskBytes() > 512<<20 && time.Since(start) < requestTimeout; {
			t.pause(time.Second)
		}
		return
	}

	for _, n := range t.nodes() {
		n.Crash()
		t.check(os.RemoveAll(n.Data()), "delete Kafka's data")
	}
	for _, v := range t.volumes {
		t.check(v.Close(), "remove Kafka's volume")
	}
}
