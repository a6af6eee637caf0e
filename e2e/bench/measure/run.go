package measure

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Bench holds a cluster and the options for running workloads against it.
type Bench struct {
	*Options
	Cluster *cluster.Cluster
	Payload *payload
	topics  *int     // number of topics created
	Dataset *Dataset // output of the last throughput run
	Login   []kgo.Opt
}

// NewBench returns a Bench for c.
func NewBench(o *Options, c *cluster.Cluster) *Bench {
	return &Bench{
		Options: o,
		Cluster: c,
		Payload: newPayload(o.RecordBytes, o.Codec != ""),
		topics:  new(int),
		Dataset: new(Dataset),
	}
}

// With returns a copy of b with modified options. It shares the cluster and dataset.
func (b *Bench) With(change func(*Options)) *Bench {
	other, o := *b, *b.Options
	change(&o)
	other.Options = &o
	if o.RecordBytes != b.RecordBytes || o.Codec != b.Codec {
		other.Payload = newPayload(o.RecordBytes, o.Codec != "")
	}
	return &other
}

// measurement is a selectable set of workloads.
type measurement struct {
	name string // for --only
	// plan returns the workloads for the given options.
	plan func(*Options) []Workload
}

// Workload is a benchmark function with its report title.
type Workload struct {
	Title string
	Run   func(context.Context, *Bench) (*Sample, error)
}

var measurements = []measurement{
	{"throughput", func(o *Options) []Workload { return []Workload{{"throughput", ThroughputWorkload(0)}} }},
	{"consume", func(o *Options) []Workload { return []Workload{{"consume", Consume}} }},
	{"throughput-linger", func(o *Options) []Workload {
		return []Workload{{"throughput, 5 ms linger", ThroughputWorkload(5 * time.Millisecond)}}
	}},
	{"rate", openLoopWorkloads},
	{"sequential", func(*Options) []Workload { return []Workload{{"one at a time", ProduceSequentially}} }},
	{"end-to-end", func(*Options) []Workload { return []Workload{{"end to end, 1000/s", endToEnd}} }},
}

func workloadNames() (all []string) {
	for _, m := range measurements {
		all = append(all, m.name)
	}
	return all
}

// runBenchmark measures the hardware baseline, starts a cluster and runs the selected workloads.
func runBenchmark(ctx context.Context, o *Options) (*Report, error) {
	r, err := newReport(o)
	if err != nil {
		return nil, err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	Logf("measuring the disk under %s and the loopback", o.Dir)
	if r.Raw, err = MeasureBaseline(ctx, o.Dir); err != nil {
		return nil, err
	}
	err = WithHost(func(h *Host) error {
		Logf("starting three nodes of %s", o.Binary)
		c := cluster.Start(h, 3, append(o.settings(), cluster.NoVerify())...)
		b := NewBench(o, c)
		return b.runSelected(ctx, r)
	})
	return r, err
}

func (b *Bench) runSelected(ctx context.Context, r *Report) error {
	if err := b.WarmUp(ctx); err != nil {
		return err
	}
	for _, m := range measurements {
		if !b.IsSelected(m.name) {
			continue
		}
		for _, p := range m.plan(b.Options) {
			result, err := b.runRepeatedly(ctx, p)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Title, err)
			}
			r.Results = append(r.Results, result)
		}
	}
	return nil
}

// runRepeatedly runs p b.Runs times and summarizes the samples.
func (b *Bench) runRepeatedly(ctx context.Context, p Workload) (*Result, error) {
	result := &Result{Name: p.Title}
	for i := range b.Runs {
		s, err := b.Measure(ctx, p, i == 0 && b.Profile != "")
		if err != nil {
			return nil, err
		}
		Logf("%-22s run %d of %d: %s", p.Title, i+1, b.Runs, s)
		result.Runs = append(result.Runs, s)
	}
	result.summarize()
	return result, nil
}

// Warm-up uses a fixed volume instead of a duration so that faster systems do not use more memory.
const warmUpBytes = 256 << 20

// WarmUp produces unmeasured load to open connections, create files and page in code.
func (b *Bench) WarmUp(ctx context.Context) error {
	Logf("  warming up")
	_, err := RunThroughput(ctx, b, 1, 0, func(_ time.Duration, sent int) bool {
		return sent*b.RecordBytes < warmUpBytes
	})
	return err
}

// CreateTopic creates a uniquely named topic and returns its name.
func (b *Bench) CreateTopic(partitions int32) string {
	*b.topics++
	name := fmt.Sprintf("bench-%d", *b.topics)
	b.Cluster.CreateTopic(name, partitions, int16(min(3, len(b.Cluster.Nodes))))
	return name
}

// maxBufferedRecords is the default limit on unacknowledged records per client.
const maxBufferedRecords = 32 << 10

// NewClient returns a franz-go client with the benchmark defaults, overridden by options.
func (b *Bench) NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	base := []kgo.Opt{
		kgo.SeedBrokers(b.Cluster.Seeds()...),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(b.compression()),
		kgo.ProducerBatchMaxBytes(b.BatchBytes),
		kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MaxBufferedRecords(maxBufferedRecords),
	}
	return kgo.NewClient(slices.Concat(base, b.Login, options)...)
}
