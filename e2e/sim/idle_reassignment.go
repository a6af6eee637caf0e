package sim

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// idleReassignmentFault reassigns idle partitions during leadership transfers on slow disks. No
// later activity can unblock a stalled membership change.
func idleReassignmentFault() Fault {
	return Fault{
		Description:  "concurrent reassignment and leadership transfer of idle partitions on slow disks",
		afterHealing: true,
		begin: func(w *simulation) {
			w.setAllDisksSlow(true)
			w.After(6*time.Second, func() { w.setAllDisksSlow(false) })

			for range 8 {
				w.After(w.RandDuration(5*time.Second), func() {
					at := clients.Partition{
						Topic:  w.scenario.topics[0].Name,
						Number: int32(w.RandIntN(int(w.scenario.topics[0].Partitions))),
					}
					w.Spawn("operator", func(c *clients.Client) {
						o := &operator{Client: c, world: w, retryTimeout: shortRetryTimeout}
						_ = o.reassignTo(at.Topic,
							opsplan.Operation{Partition: at.Number, Replicas: w.randomAssignment()})
					})

					for range 3 {
						w.After(w.RandDuration(2*time.Second), func() { w.transferLeadership(at) })
					}
				})
			}
		},
	}
}

func (sim *simulation) setAllDisksSlow(slow bool) {
	for _, m := range sim.Members() {
		m.Disk.Slow = slow
	}
}

// randomAssignment selects eligible nodes for one partition's replicas.
func (sim *simulation) randomAssignment() (nodes []int) {
	var eligible []metadata.NodeID
	image := sim.LatestImage()
	for _, id := range sim.NodeIDs {
		if n := image.Nodes[id]; n != nil && n.AcceptsReplicas() {
			eligible = append(eligible, id)
		}
	}

	for _, i := range sim.Random.Perm(len(eligible))[:min(sim.Replicas, len(eligible))] {
		nodes = append(nodes, int(eligible[i]))
	}
	return nodes
}

// transferLeadership requests a leadership transfer from the partition's leader.
func (sim *simulation) transferLeadership(at clients.Partition) {
	for _, m := range sim.RunningMachines() {
		p := m.Process
		if p.Node == nil || p.Paused {
			continue
		}

		sim.RunInProcess(p, func() {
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
