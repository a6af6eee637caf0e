package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// operating draws what an operator does in a world, and makes the machines that it will bring.
// Without other troubles it is all there is.
func (w *scene) operating() []Fault {
	if w.Options.Nodes < opsplan.MinNodes || w.Options.Nodes > opsplan.MaxNodes {
		return nil
	}
	c := opsplan.Cluster{Partitions: clients.MainPartitions, Replicas: w.Replicas}
	for _, id := range w.NodeIDs {
		c.Members = append(c.Members, int(id))
	}
	if n := w.Options.Operations; n > 0 {
		return w.arranged(opsplan.Plan(w.Random, c, n, opsplan.Names()))
	}
	if w.OneIn(3) && !w.kind.restless {
		return nil
	}
	gap := (10*time.Second + w.RandDuration(30*time.Second)) * time.Duration(w.TimeScale)
	// faults do the rest
	kinds := []string{"join", "decommission", "cancel", "maintenance", "reassign", "readers"}
	if w.kind.restless {
		gap /= 4
		kinds = append(kinds, "reassign", "reassign", "reassign", "reassign")
	}
	plan := w.arranged(opsplan.Plan(w.Random, c, int(w.Options.Duration/gap), kinds))
	for i := range plan {
		plan[i].At = 6*time.Second + gap*time.Duration(i) + w.RandDuration(gap)
	}
	return plan
}

// arranged makes operations parts of a world's plan.
func (w *scene) arranged(ops []opsplan.Operation) (plan []Fault) {
	for _, op := range ops {
		w.operated = true
		id := metadata.NodeID(op.Node)
		if op.Kind == "join" {
			w.Machines[id] = &world.Machine{ID: id, Disk: world.NewDisk(), Absent: true, UseJoin: true}
		}
		plan = append(plan, Fault{At: never, What: "an operator's " + op.String(), operation: &op, begin: func(w *scene) {
			w.Spawn("operator", func(c *clients.Client) {
				o := &operator{Client: c, world: w, patience: briefly}
				err := o.perform(op)
				w.Tracef(w.Clients, "an operator's %s: %v", op, err)
			})
		}})
	}
	return plan
}

// operate carries the plan out, one operation after the other, each until the cluster is calm
// again. In the end it must be even.
func (w *scene) operate(plan []Fault) {
	over := false
	w.Spawn("operator", func(c *clients.Client) {
		o := &operator{Client: c, world: w, thorough: true, patience: thoroughly}
		for c.TopicIDs[clients.MainTopic] == [16]byte{} {
			c.RefreshMetadata()
			c.Wait(time.Second)
		}
		for i := range plan {
			if f := &plan[i]; !w.IsExcluded(f.Number) {
				f.At = time.Duration(w.Now)
				w.RecordEvent(w.Clients, "operation")
				w.Tracef(w.Clients, "OPERATION %s", *f)
				o.must(f.What, o.perform(*f.operation))
				// some begin while what the one before has brought about is not yet over
				o.SleepUpTo(2 * time.Second)
				o.must("calm after "+f.String(), o.until(o.calm))
			}
		}
		if w.resting != nil {
			o.must("the end of maintenance", o.maintain(w.resting))
		}
		o.must("an even cluster at the end", o.until(o.even))
		over = true
	})
	for !over && !w.Stopped {
		w.Run(w.Now.Plus(time.Second))
	}
}

// must ends the world if something did not come about. In a plan that parts were left out of, some
// is impossible: it is refused.
func (o *operator) must(what string, err error) {
	if w := o.world; err != nil && !(refused(err) && len(w.Options.Exclude) > 0) {
		w.survey()
		w.ReportViolation(world.Converges, "%s: %v", what, err)
	}
}

// calm tells why the cluster is not: all that is there serves, and it says of itself that all is
// well and nothing moves.
func (o *operator) calm() error {
	for _, m := range o.world.Members() {
		if err := o.serves(m); err != nil {
			return err
		}
		if err := m.Process.Node.CheckReady(); err != nil {
			return fmt.Errorf("%s: %w", m.Name(), err)
		}
	}
	return o.healthy(func(h health.Cluster) error {
		if !h.Healthy || h.Partitions.Moving > 0 || h.Partitions.UnderReplicated > 0 {
			return fmt.Errorf("%d move, %d under-replicated; %+v", h.Partitions.Moving, h.Partitions.UnderReplicated, h.Problems)
		}
		return nil
	})
}

// even reports whether some node has two replicas more than another, or leads two partitions more.
func (o *operator) even() error {
	if err := o.calm(); err != nil {
		return err
	}
	return o.healthy(func(h health.Cluster) error {
		var replicas, leaders []int
		for _, n := range h.Nodes {
			replicas, leaders = append(replicas, n.Replicas), append(leaders, n.Leaders)
		}
		if !within(replicas) || !within(leaders) {
			return fmt.Errorf("replicas by node %v, leaders %v", replicas, leaders)
		}
		return nil
	})
}

// within reports whether numbers are the same, give or take one.
func within(all []int) bool { return slices.Max(all)-slices.Min(all) <= 1 }

// lopsided tells how the replicas of an image are not spread evenly over its nodes, and what is
// still to leave.
func lopsided(i *metadata.Image) string {
	replicas := make(map[metadata.NodeID]int)
	for id, n := range i.Nodes {
		if !n.AcceptsReplicas() {
			return fmt.Sprintf("n%d is %s", id, n.State)
		}
		replicas[id] = 0
	}
	for _, t := range i.Topics {
		for _, p := range t.Partitions {
			if p.IsReconfiguring() {
				return fmt.Sprintf("%s-%d moves", t.Name, p.Index)
			}
			for _, r := range p.Replicas {
				replicas[r.Node]++
			}
		}
	}
	var all []int
	for _, n := range replicas {
		all = append(all, n)
	}
	if !within(all) {
		return fmt.Sprintf("replicas by node: %v", replicas)
	}
	return ""
}
