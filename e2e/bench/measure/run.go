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

// Bench is a running cluster and what is to be measured of it.
type Bench struct {
	*Options
	Cluster *cluster.Cluster
	Payload *payload
	topics  *int     // made so far
	Flooded *Dataset // what consume reads
	Login   []kgo.Opt
}

// NewBench makes a bench of a cluster that is up.
func NewBench(o *Options, c *cluster.Cluster) *Bench {
	return &Bench{Options: o, Cluster: c, Payload: newPayload(o.Record, o.Codec != ""), topics: new(int), Flooded: new(Dataset)}
}

// With is the same bench with other options.
func (b *Bench) With(change func(*Options)) *Bench {
	other, o := *b, *b.Options
	change(&o)
	other.Options = &o
	if o.Record != b.Record || o.Codec != b.Codec {
		other.Payload = newPayload(o.Record, o.Codec != "")
	}
	return &other
}

// measurement is one kind of run.
type measurement struct {
	name string // for --only
	// plan returns what to run, by title.
	plan func(*Options) []Planned
}

// Planned is a measurement that is to be made, under its title.
type Planned struct {
	Title string
	Run   func(context.Context, *Bench) (*Sample, error)
}

var measurements = []measurement{
	{"flood", func(o *Options) []Planned { return []Planned{{"flood", ThroughputWorkload(0)}} }},
	{"consume", func(o *Options) []Planned { return []Planned{{"consume", Consume}} }},
	{"flood-linger", func(o *Options) []Planned {
		return []Planned{{"flood, 5 ms linger", ThroughputWorkload(5 * time.Millisecond)}}
	}},
	{"rate", rates},
	{"one", func(*Options) []Planned { return []Planned{{"one at a time", OneByOne}} }},
	{"end-to-end", func(*Options) []Planned { return []Planned{{"end to end, 1000/s", endToEnd}} }},
}

func names() (all []string) {
	for _, m := range measurements {
		all = append(all, m.name)
	}
	return all
}

// run makes all measurements that are wanted.
func run(ctx context.Context, o *Options) (*Report, error) {
	r, err := newReport(o)
	if err != nil {
		return nil, err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	Logf("measuring the disk under %s and the loopback", o.Dir)
	if r.Raw, err = MeasureRaw(ctx, o.Dir); err != nil {
		return nil, err
	}
	err = WithHost(func(h *Host) error {
		Logf("starting three nodes of %s", o.Binary)
		c := cluster.Start(h, 3, append(o.settings(), cluster.NoVerify())...)
		b := NewBench(o, c)
		return b.all(ctx, r)
	})
	return r, err
}

func (b *Bench) all(ctx context.Context, r *Report) error {
	if err := b.WarmUp(ctx); err != nil {
		return err
	}
	for _, m := range measurements {
		if !b.Wanted(m.name) {
			continue
		}
		for _, p := range m.plan(b.Options) {
			result, err := b.repeat(ctx, p)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Title, err)
			}
			r.Results = append(r.Results, result)
		}
	}
	return nil
}

// repeat runs a measurement as often as asked.
func (b *Bench) repeat(ctx context.Context, p Planned) (*Result, error) {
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

// What clusters are warmed up with. Bytes and records, and no time: whoever is faster would have
// used more memory up.
const (
	warmUpBytes   = 256 << 20
	warmUpRecords = 400_000
	warmUpRate    = 50_000
)

// WarmUp has connections made, files created and code paged in before anything counts.
func (b *Bench) WarmUp(ctx context.Context) error {
	Logf("  warming up")
	_, err := RunThroughput(ctx, b, 1, 0, func(_ time.Duration, sent int) bool { return sent*b.Record < warmUpBytes })
	return err
}

// WarmUpLong also has a JVM compile what it runs most, which takes requests and time more than
// bytes: small records at a rate that all contestants sustain.
func (b *Bench) WarmUpLong(ctx context.Context) error {
	if err := b.WarmUp(ctx); err != nil {
		return err
	}
	_, err := OpenLoop(ctx, b.With(func(o *Options) { o.Record, o.For = 256, warmUpRecords*time.Second/warmUpRate }), warmUpRate, 5*time.Millisecond)
	return err
}

// Topic makes a topic of its own for a run.
func (b *Bench) Topic(partitions int32) string {
	*b.topics++
	name := fmt.Sprintf("bench-%d", *b.topics)
	b.Cluster.CreateTopic(name, partitions, int16(min(3, len(b.Cluster.Nodes))))
	return name
}

// mostBuffered is how many records a client holds that are not acknowledged yet.
const mostBuffered = 32 << 10

// Client is a franz-go client as an application would have it, but for what the options say.
func (b *Bench) Client(options ...kgo.Opt) (*kgo.Client, error) {
	base := []kgo.Opt{
		kgo.SeedBrokers(b.Cluster.Seeds()...),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(b.compression()),
		kgo.ProducerBatchMaxBytes(b.Batch),
		kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MaxBufferedRecords(mostBuffered),
	}
	return kgo.NewClient(slices.Concat(base, b.Login, options)...)
}
