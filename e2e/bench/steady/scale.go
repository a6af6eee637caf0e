package steady

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const (
	idleDelay, idleDuration = 3 * time.Second, 5 * time.Second
	killAfter, afterKill    = 2 * time.Second, 20 * time.Second

	// scaleRate is the load in records per second. It must leave CPU time for a failover, which
	// would otherwise show the backlog from before the kill. With 10,000 partitions, 4,000 saturate
	// two cores.
	scaleRate = 1000
)

var scaleColumns = []string{
	"Partitions", "Topic created and in sync, s", "Resident memory of an idle node, MiB",
	"Anonymous memory of an idle node, MiB", "CPU usage of an idle node, % of a core",
	"1,000 records/s, p50, ms", "1,000 records/s, p99, ms", "Failover maximum, ms",
	"Maximum on other leaders, ms", "Restart, s",
	"All leaders elected, s", "Term changes on other leaders",
}

// scaleCommand returns the command that measures a cluster's costs against its partition count.
func scaleCommand() *cobra.Command {
	o := &options{}
	var sizes []int32

	c := o.newCommand("scale", "Measure topic creation, idle cost, latency, failover and restart with many partitions",
		func(ctx context.Context) error {
			if slices.Min(sizes) < 1 {
				return errors.New("--sizes must be positive")
			}

			s := &scaling{environment: o.describe(), Title: "Partition count", Columns: scaleColumns}
			defer func() { fmt.Print(s.markdown()) }()

			// Frequent retention checks would distort the idle CPU usage.
			settings := []cluster.Option{cluster.Set("log.retention.check.interval.ms", "300000")}
			for _, n := range sizes {
				err := o.withTarget(ctx, 3, settings, func(t *target) {
					s.Rows = append(s.Rows, t.measureScale(n))
					t.check(o.save("scale", s), "save results")
				})
				if err != nil {
					return fmt.Errorf("%d partitions: %w", n, err)
				}
			}
			return nil
		})

	c.Flags().Int32SliceVar(&sizes, "sizes", []int32{1000, 3000, 10000}, "partition counts to measure")
	return c
}

// measureScale creates a topic with n partitions and returns a row of the scale table.
func (t *target) measureScale(n int32) []float64 {
	const topic = "scale"
	start := time.Now()
	t.cluster.CreateTopic(topic, n, 3)
	created := time.Since(start).Seconds()

	resident, anonymous, cpu := t.measureIdle()
	t.Logf("%d partitions: created in %.1f s; idle node: %.0f MiB, %.1f%% of a core", n, created, resident, cpu)

	twoPasses := 2 * time.Duration(n) * time.Second / scaleRate
	byPartition := t.produceRoundRobin(topic, n, max(6*time.Second, twoPasses), func() {})
	latency := summarizeLatencies(slices.Concat(slices.Collect(maps.Values(byPartition))...))
	t.Logf("%d partitions: p50 %.1f ms and p99 %.1f ms at 1,000 records/s", n, latency.P50, latency.P99)

	victim := t.nodes()[0]
	leaders := t.cluster.WaitInSync(topic)
	epochs := t.cluster.LeaderEpochs(topic)
	elected := make(chan time.Duration, 1)
	kill := func() {
		killed := time.Now()
		victim.Kill()
		go func() {
			t.awaitSuccessors(topic, victim)
			elected <- time.Since(killed)
		}()
	}

	// Most partitions receive no record during a short failover, so only the maximum is meaningful.
	var victimMax, otherMax time.Duration
	for p, latencies := range t.produceRoundRobin(topic, n, killAfter+afterKill, kill) {
		if worst := slices.Max(latencies); leaders[p] == victim.ID {
			victimMax = max(victimMax, worst)
		} else {
			otherMax = max(otherMax, worst)
		}
	}

	electionTime := <-elected
	termChanges := 0.0
	for p, epoch := range t.cluster.LeaderEpochs(topic) {
		if leaders[p] != victim.ID && epoch != epochs[p] {
			termChanges++
		}
	}

	start = time.Now()
	victim.Restart()
	return []float64{
		float64(n), created, resident, anonymous, cpu, latency.P50, latency.P99,
		float64(victimMax.Milliseconds()), float64(otherMax.Milliseconds()), time.Since(start).Seconds(),
		electionTime.Seconds(), termChanges,
	}
}

// awaitSuccessors polls the last node until it reports a leader other than victim for every partition.
// The interval grows with the response size, so that polling adds little load.
func (t *target) awaitSuccessors(topic string, victim *cluster.Node) {
	ctx, cancel := context.WithTimeout(t.ctx, requestTimeout)
	defer cancel()

	leaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 || p.Leader == victim.ID }
	for {
		got, err := t.nodes()[len(t.nodes())-1].Topic(ctx, topic)
		if err == nil && !slices.ContainsFunc(got.Partitions, leaderless) {
			return
		}

		interval := 5*time.Millisecond + time.Duration(len(got.Partitions))*20*time.Microsecond
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			t.Errorf("wait for new leaders: %v", errors.Join(ctx.Err(), err))
			return
		}
	}
}

// measureIdle waits for background work to subside, and returns the highest usage of any node.
func (t *target) measureIdle() (residentMiB, anonymousMiB, cpuPercent float64) {
	t.pause(idleDelay)
	var before []Usage
	for _, n := range t.nodes() {
		before = append(before, t.nodeUsage(n))
	}

	t.pause(idleDuration)
	for i, n := range t.nodes() {
		u := t.nodeUsage(n).Since(before[i])
		residentMiB = max(residentMiB, mib(u.Resident))
		anonymousMiB = max(anonymousMiB, mib(u.Anonymous))
		cpuPercent = max(cpuPercent, 100*u.CPU/idleDuration.Seconds())
	}
	return residentMiB, anonymousMiB, cpuPercent
}

// produceRoundRobin produces at scaleRate to n partitions, and returns the latencies by
// partition. It calls fault once, after killAfter. Unlike kgo.RoundRobinPartitioner, it does not
// skip leaderless partitions.
func (t *target) produceRoundRobin(
	topic string, n int32, duration time.Duration, fault func(),
) map[int32][]time.Duration {
	cl := t.newClient(append(cluster.ClientOptions(t.seeds...), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(1<<20))...)
	defer cl.Close()

	next := func(i int) *kgo.Record {
		r := newRecord(recordBytes)
		r.Partition = int32(i) % n
		return r
	}
	t.produceAll(cl, int(n), next) // establishes connections and a producer ID

	ctx, fail := context.WithCancelCause(t.ctx)
	defer fail(nil)
	var mu sync.Mutex
	latencies := map[int32][]time.Duration{}
	begin := time.Now()
	sent := 0
	injectOnce := sync.OnceFunc(fault)

	pace(ctx, scaleRate, duration, func(due time.Time) {
		if due.Sub(begin) > killAfter {
			injectOnce()
		}

		cl.Produce(ctx, next(sent), func(r *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
			mu.Lock()
			defer mu.Unlock()
			latencies[r.Partition] = append(latencies[r.Partition], time.Since(due))
		})
		sent++
	})

	t.flush(ctx, cl)
	return latencies
}
