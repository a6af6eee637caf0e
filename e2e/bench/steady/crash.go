package steady

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// measureCrash kills a partition leader during a light load, and records the longest time that a
// record waited for its acknowledgement. The node stays down, so the cluster must not be reused.
func (r *runner) measureCrash() {
	const warmUpWindows, windowsBeforeKill, windowsAfterKill = 2, 1, 6
	topic := r.createTopic("crash", partitions)

	// newClient refreshes metadata sooner than an application's client, which would shorten the stall.
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.seeds...), kgo.DefaultProduceTopic(topic))
	r.check(err, "create client")
	defer cl.Close()

	l := &load{name: "crash"}
	l.ctx, l.fail = context.WithCancelCause(r.ctx)
	defer l.fail(nil)

	// Connection setup must not count as a stall.
	produceAndFlush(l, cl, warmUpWindows*r.Window)
	l.drain()
	victim := r.chooseCrashVictim(topic)

	var producing sync.WaitGroup
	producing.Go(func() { produceAndFlush(l, cl, (windowsBeforeKill+windowsAfterKill)*r.Window) })
	r.pause(windowsBeforeKill * r.Window)
	victim.Kill()
	producing.Wait()
	r.check(context.Cause(l.ctx), "produce during the crash")

	_, latencies := l.drain()
	r.Values["crash.stall"] = summarizeLatencies(latencies).Max / 1000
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
		record := newRecord(recordBytes)
		record.Key = encodeSendTime(due)
		cl.Produce(l.ctx, record, func(_ *kgo.Record, err error) { l.record(due, err) })
	})

	ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
	defer cancel()
	if err := cl.Flush(ctx); err != nil {
		l.fail(fmt.Errorf("wait for acknowledgements: %w", err))
	}
}
