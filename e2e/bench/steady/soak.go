package steady

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	soakKeys       = 50_000
	soakValueBytes = 256
)

// The disk usage limit follows from "Space reclamation" in docs/internals/storage.md.
const (
	// Extent files tolerate 1/4 of their live bytes as dead space, and the value log 1/5.
	maxSpaceAmplification = 1.25

	extentOverheadMiB   = 32 + 128 // tolerated dead blocks, and the stale end of a reused file
	valueLogOverheadMiB = 64 + 64  // tolerated dead values, and the active file
	walOverheadMiB      = 2 * 40
	storeOverheadMiB    = extentOverheadMiB + valueLogOverheadMiB + walOverheadMiB
)

// soak is the content of soak.json.
type soak struct {
	environment
	OverheadMiB float64   `json:"allowed_overhead_mib"`
	Series      series    `json:"series"`
	LiveMiB     []float64 `json:"live_mib"`  // retained values per node, after each window
	Retention   bool      `json:"retention"` // both delete policies were active at the end of warm-up
	// Control holds the windows that compareWithNewCluster samples, as "old" and "new".
	Control series `json:"control"`
}

// soakCommand returns the command that checks a long mixed workload for trends.
func soakCommand() *cobra.Command {
	o := &options{}
	s := &soak{Series: series{}, Control: series{}}
	var duration time.Duration

	c := o.newCommand("soak", "Check throughput, memory and disk usage for trends under mixed retention",
		func(ctx context.Context) error {
			windows := int(duration / o.Window)
			if windows < 6 {
				return errors.New("--duration must be at least six times --window")
			}

			s.environment = o.describe()
			err := o.withTarget(ctx, 3, nil, func(t *target) { s.run(t, windows) })
			if len(s.LiveMiB) < 6 {
				return err
			}

			fmt.Print(s.markdown())
			if slices.ContainsFunc(s.checks(), func(c soakCheck) bool { return !c.met }) {
				err = errors.Join(err, errors.New("the soak test missed a limit"))
			}
			return errors.Join(err, o.save("soak", s))
		})

	o.addLoadFlags(c)
	c.Flags().DurationVar(&duration, "duration", 30*time.Minute, "duration of the run; the first third is warm-up")
	c.Flags().Float64Var(&s.OverheadMiB, "overhead-mib", storeOverheadMiB,
		"allowed disk usage above 1.25 times the live and just expired data")
	return c
}

// startSoakLoads starts the mixed workload. The first load is the saturating producer.
func (t *target) startSoakLoads() (bulkTopic, lowTopic string, loads []*load) {
	// With the defaults, this topic retains about five minutes of data and the bulk topic a few seconds.
	lowTopic = t.createTopic("low-rate", 1, fmt.Sprint("retention.bytes=", 4*t.RetentionMiB<<20))
	compacted := t.createTopic("compacted", 1, "cleanup.policy=compact", fmt.Sprint("segment.bytes=", 8<<20))

	bulkTopic, bulk := t.startBulk()
	return bulkTopic, lowTopic, []*load{
		bulk, t.startLowRate(lowTopic), t.startLaggingConsumer(bulkTopic),
		t.startOpenLoop("compacted", compacted, 2000, 20*time.Millisecond, func(time.Time) *kgo.Record {
			r := newRecord(soakValueBytes)
			r.Key = fmt.Append(nil, rand.IntN(soakKeys))
			return r
		}),
	}
}

func (s *soak) run(t *target, windows int) {
	bulkTopic, lowTopic, loads := t.startSoakLoads()
	for i := range windows {
		w := t.sample(s.Series, 1, loads...)
		bulkBytes := t.retainedRecords(bulkTopic) * recordBytes
		lowRateTopicBytes := t.retainedRecords(lowTopic) * lowRateBytes
		s.LiveMiB = append(s.LiveMiB, mib(bulkBytes+lowRateTopicBytes+soakKeys*soakValueBytes))
		t.Logf("window %d of %d: %.1f MiB/s, %.0f MiB live, %.0f MiB on disk, %.0f MiB anonymous memory",
			i+1, windows, w.mibPerSecond(), s.LiveMiB[i], w.diskMiB(), w.anonymousMiB())

		if i == windows/3 {
			s.Retention = t.isRetentionActive(bulkTopic) && t.isRetentionActive(lowTopic)
		}
	}

	s.compareWithNewCluster(t, loads[0])
}

// compareWithNewCluster runs the workload on a new cluster while the old cluster continues.
// Changes in the host's speed affect both equally, unlike the start and end of the run.
func (s *soak) compareWithNewCluster(old *target, oldBulk *load) {
	const windows = 12
	old.Logf("comparing with a new cluster")
	old.check(old.withTarget(old.ctx, 3, nil, func(t *target) {
		topic, _, loads := t.startSoakLoads()
		t.awaitRetention(topic, func() { t.pause(t.Window) })
		oldBulk.name, loads[0].name = "old", "new"
		t.sample(s.Control, windows, oldBulk, loads[0])
	}), "measure a new cluster")
}

// startLaggingConsumer reads 5,000 records per second. It cannot keep up with a saturating producer,
// so it reads the oldest retained records.
func (t *target) startLaggingConsumer(topic string) *load {
	return t.startLoad("consumer", func(l *load, cl *kgo.Client) {
		pace(l.ctx, 10, time.Second, func(time.Time) {
			fetches := cl.PollRecords(l.ctx, 500)
			if err := fetches.Err(); err != nil {
				l.fail(err)
			}
			fetches.EachRecord(func(*kgo.Record) { l.record(time.Time{}, nil) })
		})
	}, t.newClient(kgo.ConsumeTopics(topic)))
}

type soakCheck struct {
	title, value, limit string
	met                 bool
}

// checks evaluates the last two thirds of the run. Only the concurrent control judges throughput,
// because its trend also follows the speed of the host.
func (s *soak) checks() []soakCheck {
	from := len(s.LiveMiB) / 3
	windows := s.Series["bulk"][from:len(s.LiveMiB)]
	checkTrend := func(title string, value func(window) float64, limit float64) soakCheck {
		change := trend(overTime(windows, value))
		return soakCheck{
			title: title,
			value: fmt.Sprintf("%+.1f%%", 100*change),
			limit: fmt.Sprintf("%+g%%", 100*limit),
			met:   change/limit <= 1,
		}
	}

	overhead := 0.0
	for i, w := range windows {
		// A retention check expires the writes of an entire interval. They leave the live data
		// immediately, and must leave the disk before the next check.
		expiredMiB := w.mibPerSecond() * retentionCheckInterval.Seconds()
		overhead = max(overhead, w.diskMiB()-maxSpaceAmplification*(s.LiveMiB[from+i]+expiredMiB))
	}

	consumed := combine(s.Series["consumer"][from:]).rate()
	aged := combine(s.Control["old"]).rate() / combine(s.Control["new"]).rate() // NaN if interrupted
	return []soakCheck{
		{title: "Retention active after warm-up", value: fmt.Sprint(s.Retention), limit: "true", met: s.Retention},
		{title: "Lagging consumer, records/s", value: formatNumber(consumed), limit: "above 0", met: consumed > 0},
		{
			title: "Final throughput ÷ that of a concurrent new cluster",
			value: fmt.Sprintf("%.2f", aged),
			limit: fmt.Sprint(1 - tolerance),
			met:   aged >= 1-tolerance,
		},
		checkTrend("Anonymous memory trend", window.anonymousMiB, tolerance),
		checkTrend("Disk usage trend", window.diskMiB, tolerance),
		{
			title: "Peak disk usage above 1.25 × live and just expired data, MiB",
			value: formatNumber(overhead),
			limit: formatNumber(s.OverheadMiB),
			met:   overhead <= s.OverheadMiB,
		},
	}
}

func (s *soak) markdown() string {
	table := [][]string{{"Check", "Value", "Limit", "Result"}}
	for _, c := range s.checks() {
		table = append(table, []string{c.title, c.value, c.limit, formatVerdict(c.met)})
	}

	total := combine(s.Series["bulk"])
	return s.heading("Soak test") + formatTable(table) + fmt.Sprintf(
		"The run produced %.1f MiB/s for %.0f s. The three nodes wrote %.0f MiB to disk and read %.0f MiB.\n",
		total.mibPerSecond(), total.Seconds, mib(total.Usage.Written), mib(total.Usage.Read))
}

func (s *soak) charts() []chart {
	plot := func(title, load string, value func(window) float64) chart {
		lines := []line{{system: troupe, points: overTime(s.Series[load], value)}}
		return chart{title: title, xLabel: "seconds", lines: lines}
	}
	return []chart{
		plot("Saturating produce, MiB/s", "bulk", window.mibPerSecond),
		plot("Machine speed, MiB per client CPU second", "bulk", window.machineSpeed),
		plot("Low-rate topic, p50, ms", "low-rate", window.p50),
		plot("Anonymous memory of three nodes, MiB", "bulk", window.anonymousMiB),
		plot("Resident memory of three nodes, MiB", "bulk", window.residentMiB),
		plot("Disk usage of the largest node, MiB", "bulk", window.diskMiB),
		plot("Lagging consumer, MiB/s", "consumer", window.mibPerSecond),
	}
}
