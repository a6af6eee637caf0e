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

// Plan is what happens in a day. How long it lasts is the bench's For.
type Plan struct {
	Rate      int           `json:"rate"`          // records a second
	Linger    time.Duration `json:"linger_ns"`     // of the producer
	Members   int           `json:"members"`       // of the group, as many as partitions at most
	Backlog   int           `json:"backlog_bytes"` // that are in the log before it begins
	Pause     time.Duration `json:"pause_ns"`      // of who catches up, between two readings
	Retention time.Duration `json:"retention_ns"`  // of the topic; 0: the cluster's
	Window    time.Duration `json:"window_ns"`     // that latencies are summed up over
}

// Day is what was measured. A record counts for the window in which it was due, and its latencies
// count from then, so that a stall shows in all that it held up.
type Day struct {
	Acknowledged []*measure.Latency `json:"acknowledged_ms"` // by window
	Read         []*measure.Latency `json:"read_ms"`         // by a member of the group
	// by window but for the last: the share of the processors' time that the machine's host took
	Stolen   []float64 `json:"stolen"`
	Records  int64     `json:"records"` // that were acknowledged, and read
	CaughtUp float64   `json:"caught_up_mib_per_second"`
}

// Run lives a day on a topic of its own. A record that is refused, or that the group passes over,
// is an error.
func (p Plan) Run(ctx context.Context, b *measure.Bench) (*Day, error) {
	if err := p.fill(ctx, b); err != nil {
		return nil, err
	}
	g, err := Join(ctx, b, p.Members)
	if err != nil {
		return nil, err
	}
	defer g.Close()
	producer, err := b.Client(kgo.DefaultProduceTopic(b.Flooded.Topic), kgo.MaxBufferedRecords(1<<20), kgo.ProducerLinger(p.Linger))
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if err := measure.Connect(ctx, producer, b); err != nil {
		return nil, err
	}
	if err := g.Await(ctx, b.Flooded.Records+int64(b.Partitions)); err != nil {
		return nil, err
	}
	return p.live(ctx, b, producer, g)
}

// fill makes the topic and writes the backlog.
func (p Plan) fill(ctx context.Context, b *measure.Bench) error {
	_, err := measure.RunThroughput(ctx, b, 1, 0, func(_ time.Duration, sent int) bool { return sent*b.Record < p.Backlog })
	if err != nil || p.Retention == 0 {
		return err
	}
	set, err := b.Cluster.Admin().AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "retention.ms", Value: millis(p.Retention)}, {Name: "segment.ms", Value: millis(p.Retention / 10)},
	}, b.Flooded.Topic)
	if err != nil {
		return err
	}
	return set[0].Err
}

// live has all three work, of whom two are ready.
func (p Plan) live(ctx context.Context, b *measure.Bench, producer *kgo.Client, g *Group) (*Day, error) {
	begin, before := time.Now(), g.Count()
	acknowledged, read := newWindows(begin, p.Window), newWindows(begin, p.Window)
	g.Watch(func(r *kgo.Record) { read.add(begin.Add(time.Duration(measure.TimeOf(r.Value)))) })

	var d Day
	var behind sync.WaitGroup
	var unread error
	meanwhile, end := context.WithCancel(ctx)
	behind.Go(func() { d.CaughtUp, unread = catchUp(meanwhile, b, p.Pause) })
	err := p.produce(ctx, b, producer, acknowledged, &d)
	end()
	behind.Wait()
	if err := errors.Join(err, unread); err != nil {
		return nil, err
	}
	if err := g.Await(ctx, before+d.Records); err != nil {
		return nil, err
	}
	d.Acknowledged, d.Read = acknowledged.latencies(), read.latencies()
	return &d, nil
}

// settled is how long after its end a window is told of.
const settled = time.Second

// produce writes records whose values begin with when they were due. It fills in the day's Records
// and Stolen.
func (p Plan) produce(ctx context.Context, b *measure.Bench, cl *kgo.Client, took *windows, d *Day) error {
	first, ticks := measure.FirstError{}, measure.ReadTicks()
	err := measure.Pace(ctx, p.Rate, b.For, func(due time.Time) {
		if over := len(d.Stolen); took.of(due.Add(-settled)) > over {
			now := measure.ReadTicks()
			d.Stolen, ticks = append(d.Stolen, now.StolenSince(ticks)), now
			go took.tell(over, d.Stolen[over]) // it sorts, and the next record is due
		}
		d.Records++
		cl.Produce(ctx, &kgo.Record{Value: b.Payload.Timed(int64(due.Sub(took.begin)))}, func(_ *kgo.Record, err error) {
			if err != nil {
				first.Set(err)
				return
			}
			took.add(due)
		})
	})
	if err == nil {
		err = cl.Flush(ctx)
	}
	return errors.Join(err, first.Get())
}

func millis(d time.Duration) *string { return new(strconv.FormatInt(d.Milliseconds(), 10)) }
