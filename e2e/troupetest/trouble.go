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

// Trouble has so many faults befall the cluster, one after the other, each at one broker: a program
// that is to live with any of them is used meanwhile, by other goroutines. The next one comes when
// the one before is over and all replicas are in sync again: three brokers can always go on.
//
// The faults are drawn by the cluster's Seed. A test that fails says which it was, in a command
// by which it meets the same ones again.
func (c *Cluster) Trouble(faults int) {
	c.t.Helper()
	for i, t := range schedule(c.options.seed, len(c.nodes), faults) {
		c.note("Trouble", t)
		t.kind.begin(c, t.node)
		select {
		case <-time.After(t.lasts):
		case <-c.t.Context().Done():
			c.t.Fatalf("troupetest: the test was over after %d of %d faults", i, faults)
		}
		t.kind.end(c, t.node)
		c.awaitWhole()
	}
}

// trouble is a fault at a broker.
type trouble struct {
	kind  *kind
	node  int
	lasts time.Duration
}

func (t trouble) String() string {
	return fmt.Sprintf("node %d %s for %s", t.node, t.kind.name, t.lasts)
}

// kind is a kind of faults, of which each begins and ends.
type kind struct {
	name       string
	begin, end func(*Cluster, int)
}

// kinds are all that a broker can meet.
var kinds = []kind{
	{"is killed", (*Cluster).Kill, (*Cluster).Restart},
	{"is stopped", (*Cluster).Stop, (*Cluster).Restart},
	{"stands still", (*Cluster).Pause, (*Cluster).Resume},
	{"is cut off", (*Cluster).Isolate, func(c *Cluster, _ int) { c.Heal() }},
	{"has a full disk", (*Cluster).FillDisk, (*Cluster).EmptyDisk},
	{"answers late", func(c *Cluster, id int) { c.Slow(id, 50*time.Millisecond) }, func(c *Cluster, id int) { c.Slow(id, 0) }},
	{"and others lose answers to producers", func(c *Cluster, _ int) { c.DropNextAnswers(int16(kmsg.Produce), 3) }, func(*Cluster, int) {}},
	{"loses its power", (*Cluster).PowerLoss, (*Cluster).Restart},
}

// schedule draws faults: the same ones for the same arguments.
func schedule(seed uint64, nodes, faults int) []trouble {
	random := rand.New(rand.NewPCG(seed, 0))
	all := make([]trouble, faults)
	for i := range all {
		all[i] = trouble{&kinds[random.IntN(len(kinds))], 1 + random.IntN(nodes), time.Duration(random.IntN(200)) * time.Millisecond}
	}
	return all
}

// awaitWhole waits until every partition has all its replicas in sync.
func (c *Cluster) awaitWhole() {
	c.t.Helper()
	c.await("all replicas to be in sync", func(ctx context.Context, admin *kadm.Client) error {
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		var errs []error
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Err != nil || len(p.ISR) < len(p.Replicas) {
				errs = append(errs, fmt.Errorf("of %s are %v in sync, of %v (%v)", name(p.Topic, p.Partition), p.ISR, p.Replicas, p.Err))
			}
		})
		return errors.Join(errs...)
	})
}
