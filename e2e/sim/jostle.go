package sim

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// jostle moves replicas of partitions that nobody writes to while their leaderships are handed over
// and all disks are slow. Nothing comes after it that would bring on a change of members which got
// stuck.
func jostle() Fault {
	return Fault{What: "idle partitions are moved and handed over at once, on slow disks", late: true, begin: func(w *scene) {
		w.slowDisks(true)
		w.After(6*time.Second, func() { w.slowDisks(false) })
		for range 8 {
			w.After(w.RandDuration(5*time.Second), func() {
				at := clients.Partition{Topic: w.kind.topics[0].Name, Number: int32(w.RandIntN(int(w.kind.topics[0].Partitions)))}
				w.Spawn("operator", func(c *clients.Client) {
					o := &operator{Client: c, world: w, patience: briefly}
					_ = o.reassignTo(at.Topic, opsplan.Operation{Partition: at.Number, Replicas: w.anyNodes()})
				})
				for range 3 {
					w.After(w.RandDuration(2*time.Second), func() { w.handOver(at) })
				}
			})
		}
	}}
}

func (w *scene) slowDisks(slow bool) {
	for _, m := range w.Members() {
		m.Disk.Slow = slow
	}
}

// anyNodes are nodes for as many replicas as a topic has.
func (w *scene) anyNodes() (nodes []int) {
	var home []metadata.NodeID
	image := w.LatestImage()
	for _, id := range w.NodeIDs {
		if n := image.Nodes[id]; n != nil && n.AcceptsReplicas() {
			home = append(home, id)
		}
	}
	for _, i := range w.Random.Perm(len(home))[:min(w.Replicas, len(home))] {
		nodes = append(nodes, int(home[i]))
	}
	return nodes
}

// handOver has the leader of a partition hand it over.
func (w *scene) handOver(at clients.Partition) {
	for _, m := range w.RunningMachines() {
		p := m.Process
		if p.Node == nil || p.Paused {
			continue
		}
		w.RunInProcess(p, func() {
			part := p.Node.Image().Partition(at.Topic, at.Number)
			if part == nil {
				return
			}
			if ref := p.Node.Replica(part.RaftGroup); ref != nil && ref.View().Role == replica.Leader {
				ref.Send(&replica.TransferLeadership{})
			}
		})
	}
}
