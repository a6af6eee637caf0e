package troupetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InjectRandomFaults injects count random faults in sequence and returns after the last one. Run
// the application under test in other goroutines. Each fault targets one broker, and the next
// starts only when all replicas are in sync again, so a three-broker cluster retains its quorum.
//
// The cluster's [Seed] determines the faults. A failed test logs a command that repeats the same
// sequence.
func (c *Cluster) InjectRandomFaults(count int) {
	c.t.Helper()
	for i, fault := range generateFaultSchedule(c.options.seed, len(c.nodes), count) {
		c.recordEvent("InjectRandomFaults", fault)
		fault.kind.inject(c, fault.node)
		select {
		case <-time.After(fault.duration):
		case <-c.t.Context().Done():
			c.t.Fatalf("troupetest: test ended after %d of %d faults", i, count)
		}

		fault.kind.revert(c, fault.node)
		c.awaitAllInSync()
	}
}

// scheduledFault is a fault with its target node and duration.
type scheduledFault struct {
	kind     *faultKind
	node     int
	duration time.Duration
}

func (f scheduledFault) String() string {
	return fmt.Sprintf("node %d %s for %s", f.node, f.kind.name, f.duration)
}

// faultKind defines how to inject and revert one type of fault.
type faultKind struct {
	name           string
	inject, revert func(*Cluster, int)
}

// faultKinds lists the faults that InjectRandomFaults chooses from.
var faultKinds = []faultKind{
	{name: "is killed", inject: (*Cluster).Kill, revert: (*Cluster).Restart},
	{name: "is stopped", inject: (*Cluster).Stop, revert: (*Cluster).Restart},
	{name: "is paused", inject: (*Cluster).Pause, revert: (*Cluster).Resume},
	{name: "is isolated", inject: (*Cluster).Isolate, revert: func(c *Cluster, _ int) { c.Heal() }},
	{name: "has a full disk", inject: (*Cluster).FillDisk, revert: (*Cluster).RestoreDiskSpace},
	{
		name:   "delays responses",
		inject: func(c *Cluster, id int) { c.DelayResponses(id, 50*time.Millisecond) },
		revert: func(c *Cluster, id int) { c.DelayResponses(id, 0) },
	},
	{
		name:   "and its peers drop Produce responses",
		inject: func(c *Cluster, _ int) { c.DropResponses(int16(kmsg.Produce), 3) },
		revert: func(*Cluster, int) {}, // The fault ends after three responses.
	},
	{name: "loses power", inject: (*Cluster).PowerLoss, revert: (*Cluster).Restart},
}

// generateFaultSchedule returns a deterministic pseudorandom sequence of faults.
func generateFaultSchedule(seed uint64, nodes, count int) []scheduledFault {
	random := rand.New(rand.NewPCG(seed, 0))
	all := make([]scheduledFault, count)
	for i := range all {
		all[i] = scheduledFault{
			kind:     &faultKinds[random.IntN(len(faultKinds))],
			node:     1 + random.IntN(nodes),
			duration: time.Duration(random.IntN(200)) * time.Millisecond,
		}
	}
	return all
}

// awaitAllInSync waits until all replicas of every partition are in sync.
func (c *Cluster) awaitAllInSync() {
	c.t.Helper()
	c.pollUntil("all replicas to be in sync", func(ctx context.Context, admin *kadm.Client) error {
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}

		var errs []error
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Err != nil || len(p.ISR) < len(p.Replicas) {
				errs = append(errs, fmt.Errorf("%s has ISR %v and replicas %v (error: %v)",
					partitionName(p.Topic, p.Partition), p.ISR, p.Replicas, p.Err))
			}
		})
		return errors.Join(errs...)
	})
}
