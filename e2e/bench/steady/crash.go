package steady

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// defaultKills is the number of kills in one run. One kill is not representative: the same cluster
// stalls the client for either 0.02 s or 5 s, its minimum interval between metadata requests.
const defaultKills = 4

// measureCrash kills a partition leader several times, and records the longest stall. The last node
// stays down, so the cluster must not be reused.
func (r *runner) measureCrash() {
	var longest time.Duration
	for kill := 1; kill <= r.Kills; kill++ {
		// Kafka returns leaderships to a restarted node only after minutes, so use a new topic.
		topic := r.createTopic(fmt.Sprintf("crash-%d", kill), partitions)

		victim, stall := r.killLeaderDuringLoad(topic)
		r.Logf("  kill %d of %d: the longest stall was %.2f s", kill, r.Kills, stall.Seconds())
		longest = max(longest, stall)

		if kill < r.Kills {
			victim.Start()
			r.cluster.WaitInSync(topic)
		}
	}
	r.Values["crash.stall"] = longest.Seconds()
}

// killLeaderDuringLoad kills a leader of the topic during a light load. It returns that node, and
// the longest time that a record waited for its acknowledgement.
func (r *runner) killLeaderDuringLoad(topic string) (victim *cluster.Node, stall time.Duration) {
	const windowsBeforeKill, windowsAfterKill = 1, 6

	// newClient refreshes metadata sooner than an application's client, which would shorten the stall.
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.seeds...), kgo.DefaultProduceTopic(topic))
	r.check(err, "create client")
	defer cl.Close()

	l := r.newLoad("crash")
	defer l.fail(nil)

	// Connection setup must not count as a stall. Neither must the interval after the client's first
	// metadata request, in which it sends no other.
	produceAndFlush(l, cl, cl.OptValue(kgo.MetadataMinAge).(time.Duration))
	l.drain()
	victim = r.chooseCrashVictim(topic)

	var producing sync.WaitGroup
	producing.Go(func() { produceAndFlush(l, cl, (windowsBeforeKill+windowsAfterKill)*r.Window) })
	r.pause(windowsBeforeKill * r.Window)
	victim.Kill()
	producing.Wait()
	r.check(context.Cause(l.ctx), "produce during the crash")

	_, latencies := l.drain()
	return victim, slices.Max(latencies)
}

// chooseCrashVictim returns a node that leads partitions of the topic, but not the metadata quorum.
// Losing both adds an election, so leaving that to chance would make the runs incomparable.
func (t *target) chooseCrashVictim(topic string) *cluster.Node {
	controller := t.cluster.Controller()
	for _, leader := range t.cluster.WaitLeaders(topic) {
		if leader != controller.ID {
			return t.cluster.Node(leader)
		}
	}
	t.Fatalf("choose a node to kill: metadata leader %d leads all partitions of %s", controller.ID, topic)
	return nil
}

// produceAndFlush produces at a low rate for d, then waits for all acknowledgements, so that a
// stall is measured in full even if it outlasts d. It reports latencies and errors to l.
func produceAndFlush(l *load, cl *kgo.Client, d time.Duration) {
	const recordsPerSecond = 200
	pace(l.ctx, recordsPerSecond, d, func(due time.Time) {
		// Without distinct keys, the default partitioner would write to one partition at a time.
		cl.Produce(l.ctx, newTimedRecord(due), func(_ *kgo.Record, err error) { l.record(due, err) })
	})

	ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
	defer cancel()
	if err := cl.Flush(ctx); err != nil {
		l.fail(fmt.Errorf("wait for acknowledgements: %w", err))
	}
}
