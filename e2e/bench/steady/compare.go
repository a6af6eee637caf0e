package steady

import (
	"context"
	"crypto/sha256"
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
)

const kafkaVersion = "4.4.0"

// System names.
const (
	kafka      = "kafka"
	kafkaFsync = "kafka-fsync"
	troupe     = "troupe"
	existing   = "existing"
)

// comparison is the content of comparison.json.
type comparison struct {
	environment
	Fingerprint string `json:"fingerprint"` // of the binary and all flags that affect a run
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
}

type compareOptions struct {
	options
	rounds        int
	systems, only []string
}

// compareCommand returns the command that compares Troupe with Apache Kafka.
func compareCommand() *cobra.Command {
	o := &compareOptions{}
	c := o.newCommand("kafka", "Compare Troupe with Apache Kafka in steady state, resuming from --out", o.compare)
	o.addLoadFlags(c)
	f := c.Flags()
	f.IntVar(&o.rounds, "rounds", 3, "total runs per system; 0 only regenerates the table and plots")
	f.StringSliceVar(&o.systems, "systems", []string{kafka, troupe, kafkaFsync}, "systems to measure")
	f.StringSliceVar(&o.only, "only", workloadNames(), "workloads to run")
	f.StringSliceVar(&o.Brokers, "brokers", nil, "saturate and measure this existing cluster instead (host:port)")
	c.MarkFlagsMutuallyExclusive("brokers", "systems")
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
		checkNames("--systems", o.systems, kafka, troupe, kafkaFsync)); err != nil {
		return err
	}
	if o.rounds < 0 {
		return fmt.Errorf("--rounds is %d: must not be negative", o.rounds)
	}
	if len(o.Brokers) > 0 {
		o.systems = []string{existing}
	}
	return withHost(func(h *Host) error {
		// All Kafka runs share one cluster, because its JVMs can take longer than a run to warm up.
		sharedKafka := sync.OnceValue(func() *cluster.Cluster { return startKafka(ctx, h) })
		return o.runRounds(ctx, func(ctx context.Context, r *run) error {
			if r.System == kafka || r.System == kafkaFsync {
				return o.withCluster(ctx, sharedKafka(), func(t *target) { o.measureKafka(t, r) })
			}
			return o.withTarget(ctx, 3, nil, func(t *target) { o.measureRun(t, r) })
		})
	})
}

// runRounds executes the missing runs and saves the results after each. It continues after a failed run.
func (o *compareOptions) runRounds(ctx context.Context, execute func(context.Context, *run) error) error {
	c, err := o.loadComparison()
	if err != nil {
		return err
	}
	var failures error
	for round := range o.rounds {
		for i := range o.systems {
			system := o.systems[(i+round)%len(o.systems)] // each system runs once in each position
			done := slices.ContainsFunc(c.Runs, func(r *run) bool { return r.System == system && r.Round == round+1 })
			if done || ctx.Err() != nil {
				continue
			}
			r := &run{
				System: system, Round: round + 1, Started: time.Now().UTC(),
				Values: map[string]float64{}, WarmUpWindows: map[string]int{}, Series: series{},
			}
			if err := execute(ctx, r); err != nil {
				Logf("round %d, %s failed: %v", r.Round, system, err)
				failures = errors.Join(failures, fmt.Errorf("round %d, %s: %w", r.Round, system, err))
				continue
			}
			c.Runs = append(c.Runs, r)
			if err := o.save("comparison", c); err != nil {
				return err
			}
		}
	}
	fmt.Print(c.markdown())
	return errors.Join(failures, ctx.Err(), o.save("comparison", c))
}

// loadComparison returns the saved comparison, or a new comparison if no run has completed.
func (o *compareOptions) loadComparison() (*comparison, error) {
	c, path := &comparison{}, filepath.Join(o.out, "comparison.json")
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, c)
	}
	if err != nil && (o.rounds == 0 || !errors.Is(err, fs.ErrNotExist)) {
		return nil, fmt.Errorf("load %s: %w", path, err)
	}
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
		fmt.Appendln(binary, kafkaVersion, o.Window, o.RetentionMiB, o.Producers, o.Brokers, o.only)))
	if len(c.Runs) == 0 {
		return &comparison{environment: o.describe(), Fingerprint: fingerprint}, nil
	}
	if c.Fingerprint != fingerprint {
		return nil, fmt.Errorf("%s was measured with another binary or other flags; choose a new --out", path)
	}
	if len(o.Brokers) > 0 && len(c.Runs) >= o.rounds { // the cluster may have changed since
		return nil, fmt.Errorf("%s already has all runs; choose a new --out to measure the cluster again", path)
	}
	return c, nil
}

// startKafka starts three brokers. The internal topics are small, so that idle partitions cannot
// add much to Kafka's replication latency.
func startKafka(ctx context.Context, h *Host) *cluster.Cluster {
	jars, err := cluster.KafkaJars(ctx, kafkaVersion)
	if err != nil {
		h.Fatal(err)
	}
	return startCluster(h, 3, cluster.WithFlavor(cluster.Kafka{Jars: jars, Stock: true}),
		cluster.Set("offsets.topic.num.partitions", "3"), cluster.Set("transaction.state.log.num.partitions", "3"))
}

// measureKafka sets the flush policy and measures a run. It then waits for Kafka's delayed file
// deletion, which would disturb the next run.
func (o *compareOptions) measureKafka(t *target, result *run) {
	flush := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "log.flush.interval.messages"}
	if result.System == kafkaFsync {
		flush.Op, flush.Value = kadm.SetConfig, new("1")
	}
	altered, err := t.admin.AlterBrokerConfigs(t.ctx, []kadm.AlterConfig{flush})
	t.check(err, "set "+flush.Name)
	t.check(altered[0].Err, "set "+flush.Name)
	o.measureRun(t, result)
	for start := time.Now(); t.diskBytes() > 512<<20 && time.Since(start) < requestTimeout; {
		t.pause(time.Second)
	}
}

func (o *compareOptions) measureRun(t *target, result *run) {
	defer t.deleteTopics()
	r, ticks := &runner{target: t, run: result}, readCPUTicks()
	for _, w := range workloads {
		if slices.Contains(o.only, w.name) {
			t.Logf("round %d, %s, %.0f s: %s", r.Round, r.System, time.Since(r.Started).Seconds(), w.name)
			w.run(r)
			r.deleteFinishedTopics()
		}
	}
	r.measureColdReads()
	if stolen := readCPUTicks().stolenSince(ticks); stolen >= 0.05 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("CPU steal time was %.0f%%", 100*stolen))
	}
}
