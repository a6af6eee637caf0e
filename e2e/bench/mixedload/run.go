package mixedload

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// Plan configures a mixed workload. Its duration comes from the Bench options.
type Plan struct {
	Rate      int           `json:"rate"`          // records per second
	Linger    time.Duration `json:"linger_ns"`     // producer linger time
	Members   int           `json:"members"`       // group size; must not exceed the partition count
	Backlog   int           `json:"backlog_bytes"` // bytes produced before measuring
	Pause     time.Duration `json:"pause_ns"`      // delay between catch-up reads
	Retention time.Duration `json:"retention_ns"`  // topic retention; 0 uses the cluster default
	Window    time.Duration `json:"window_ns"`     // latency aggregation interval
}

// Result holds the measurements of a mixed workload. Each record's window and latency are based on
// its scheduled send time, which avoids coordinated omission.
type Result struct {
	Acknowledged []*measure.Latency `json:"acknowledged_ms"` // by window
	Read         []*measure.Latency `json:"read_ms"`         // end-to-end latency by window
	// Stolen is the CPU steal fraction for each window except the last.
	Stolen           []float64 `json:"stolen"`
	Records          int64     `json:"records"` // acknowledged and consumed
	CatchUpMiBPerSec float64   `json:"caught_up_mib_per_second"`
}

// Run executes the plan on a new topic. It fails if a record is rejected or the group skips an
// offset.
func (p Plan) Run(ctx context.Context, b *measure.Bench) (*Result, error) {
	if err := p.produceBacklog(ctx, b); err != nil {
		return nil, err
	}
	g, err := Join(ctx, b, p.Members)
	if err != nil {
		return nil, err
	}
	defer g.Close()
	producer, err := b.NewClient(kgo.DefaultProduceTopic(b.Dataset.Topic), kgo.MaxBufferedRecords(1<<20),
		kgo.ProducerLinger(p.Linger))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if err := measure.PrimeProducer(ctx, producer, b); err != nil {
		return nil, err
	}
	if err := g.Await(ctx, b.Dataset.Records+int64(b.Partitions)); err != nil {
		return nil, err
	}
	return p.runClients(ctx, b, producer, g)
}

// produceBacklog creates the topic, produces the backlog and configures retention.
func (p Plan) produceBacklog(ctx context.Context, b *measure.Bench) error {
	_, err := measure.RunThroughput(ctx, b, 1, 0, func(_ time.Duration, sent int) bool {
		return sent*b.RecordBytes < p.Backlog
	})
	if err != nil || p.Retention == 0 {
		return err
	}
	set, err := b.Cluster.Admin().AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "retention.ms", Value: millis(p.Retention)}, {Name: "segment.ms", Value: millis(p.Retention / 10)},
	}, b.Dataset.Topic)
	if err != nil {
		return err
	}
	return set[0].Err
}

// runClients runs the prepared producer and group concurrently with the catch-up reader.
func (p Plan) runClients(ctx context.Context, b *measure.Bench, producer *kgo.Client, g *Group) (*Result, error) {
	begin, before := time.Now(), g.Count()
	acknowledged, read := newWindows(begin, p.Window), newWindows(begin, p.Window)
	g.Watch(func(r *kgo.Record) { read.add(begin.Add(time.Duration(measure.ParseTimestamp(r.Value)))) })

	var d Result
	var catchUpGroup sync.WaitGroup
	var catchUpErr error
	catchUpCtx, end := context.WithCancel(ctx)
	catchUpGroup.Go(func() { d.CatchUpMiBPerSec, catchUpErr = catchUp(catchUpCtx, b, p.Pause) })
	err := p.produce(ctx, b, producer, acknowledged, &d)
	end()
	catchUpGroup.Wait()
	if err := errors.Join(err, catchUpErr); err != nil {
		return nil, err
	}
	if err := g.Await(ctx, before+d.Records); err != nil {
		return nil, err
	}
	d.Acknowledged, d.Read = acknowledged.latencies(), read.latencies()
	return &d, nil
}

// reportDelay is the delay between the end of a window and its progress message.
const reportDelay = time.Second

// produce sends timestamped records at the planned rate and sets d.Records and d.Stolen.
func (p Plan) produce(
	ctx context.Context, b *measure.Bench, cl *kgo.Client, latencies *latencyWindows, d *Result,
) error {
	first, ticks := measure.FirstError{}, measure.ReadCPUTicks()
	err := measure.Pace(ctx, p.Rate, b.Duration, func(due time.Time) {
		if completed := len(d.Stolen); latencies.indexOf(due.Add(-reportDelay)) > completed {
			now := measure.ReadCPUTicks()
			d.Stolen, ticks = append(d.Stolen, now.StolenSince(ticks)), now
			go latencies.logProgress(completed, d.Stolen[completed]) // sorting must not delay the next record
		}
		d.Records++
		cl.Produce(ctx, &kgo.Record{Value: b.Payload.NextWithTimestamp(int64(due.Sub(latencies.begin)))},
			func(_ *kgo.Record, err error) {
				if err != nil {
					first.Set(err)
					return
				}
				latencies.add(due)
			})
	})
	if err == nil {
		err = cl.Flush(ctx)
	}
	return errors.Join(err, first.Get())
}

func millis(d time.Duration) *string { return new(strconv.FormatInt(d.Milliseconds(), 10)) }
