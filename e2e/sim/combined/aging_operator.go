package combined

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	maxNodes        = 5
	maxShiftActions = 12
	maxDiskLatency  = 150 * time.Millisecond
)

// shift is a series of random operator actions, which do not wait for each other. It concentrates on a few partitions
// and one node, so that the actions interfere.
type shift struct {
	*aging
	logs []*log
	node *world.Machine
	// targets holds the acknowledged reassignments that no later action may have changed.
	targets map[*log][]metadata.NodeID
}

// operate runs a shift, and verifies that the cluster then becomes stable with the requested assignments.
func (a *aging) operate() {
	if a.Options.Nodes < replicationFactor {
		return
	}
	// The first node is never stopped, so that its memory ages for the whole run.
	s := &shift{aging: a, node: pick(a.scenario, a.Members()[1:]), targets: make(map[*log][]metadata.NodeID)}
	for range 3 {
		s.logs = append(s.logs, a.randomLog(isOriginal))
	}

	for range 1 + a.RandIntN(maxShiftActions) {
		s.act()
		a.sleepUpTo(time.Second)
	}

	s.node.Disk.Latency = 0
	a.Start(s.node)
	a.resumeMirror()
	a.eventually("stabilize the cluster", a.checkStable)

	for _, l := range s.logs {
		got := a.voters(l)
		want := s.targets[l]
		if want != nil && !slices.Equal(got, want) {
			a.ReportViolation(world.VerifiedResults, "the move of %s to the nodes %v ended on %v", l, want, got)
		}
	}

	if a.OneIn(3) {
		a.rebalance()
	}
	a.outcomes["operator shifts"]++
}

// act starts, repeats or cancels moves or a drain. It can instead add, stop or start a node, slow a
// disk, pause the mirror or let time pass.
func (s *shift) act() {
	switch n := s.RandIntN(24); {
	case n < 5:
		s.reassign(s.randomTarget)
	case n < 10:
		s.reassign(s.randomTarget)
		s.reviseMoves()
	case n < 12:
		s.reviseMoves()
	case n < 15:
		s.node.Disk.Latency = s.RandDuration(maxDiskLatency)
	case n < 18:
		s.toggleNode()
	case n < 21:
		s.produceAll()
		s.idle(s.RandDuration(time.Hour))
	case n < 22:
		s.tracef("pause the mirror: %v", s.standby.pauseMirror(true))
	default:
		s.resize()
	}
}

// reviseMoves cancels or repeats the current moves several times, at intervals near the duration of a move.
func (s *shift) reviseMoves() {
	cancel := func(*log) []metadata.NodeID { return nil }
	for range 1 + s.RandIntN(4) {
		s.sleepUpTo(pick(s.scenario, []time.Duration{200 * time.Millisecond, 1500 * time.Millisecond}))
		if s.OneIn(5) {
			s.reassign(s.voters)
		} else {
			s.reassign(cancel)
		}
	}
}

func (a *aging) voters(l *log) []metadata.NodeID {
	return a.image().Partition(l.Topic, l.Index).VoterNodes()
}

// randomTarget returns random nodes, usually in different racks. Half of the targets move as many replicas as possible.
func (s *shift) randomTarget(l *log) []metadata.NodeID {
	var nodes, spare []metadata.NodeID
	members := s.Members()
	ignoresRacks := s.OneIn(4)
	var candidates, avoided []metadata.NodeID
	if s.OneIn(2) {
		avoided = s.voters(l)
	}

	for _, i := range s.Random.Perm(len(members)) {
		if !slices.Contains(avoided, members[i].ID) {
			candidates = append(candidates, members[i].ID)
		}
	}

	for _, id := range append(candidates, avoided...) {
		sharesRack := func(n metadata.NodeID) bool { return s.Rack(n) == s.Rack(id) }
		if ignoresRacks || !slices.ContainsFunc(nodes, sharesRack) {
			nodes = append(nodes, id)
		} else {
			spare = append(spare, id)
		}
	}
	return append(nodes, spare...)[:replicationFactor]
}

// reassign moves each partition of the shift to its target. A nil target cancels its move.
func (s *shift) reassign(target func(*log) []metadata.NodeID) {
	for _, l := range s.logs {
		nodes := target(l)
		err := s.primary.reassign(l.Key, nodes)
		s.tracef("reassign %s to %v: %v", l, nodes, err)

		delete(s.targets, l)
		switch {
		case err != nil:
			// The outcome may be unknown, so the partition has no expected target.
		case nodes == nil:
			s.outcomes["cancellations"]++
		case !s.node.Decommissioning:
			s.targets[l] = nodes
			s.outcomes["reassignments"]++
		}
	}
}

func (s *shift) toggleNode() {
	if s.node.Process == nil {
		s.Start(s.node)
	} else {
		s.Crash(s.node, world.KeepUnsyncedPrefix, "stopped by the operator")
	}
}

// resize cancels a drain, or else adds or drains a node.
func (s *shift) resize() {
	if n := s.image().Nodes[s.node.ID]; n != nil && !n.AcceptsReplicas() {
		err := s.primary.submit(metadata.Command{DrainNode: &metadata.DrainNode{Node: s.node.ID, Cancel: true}})
		s.tracef("cancel the drain of %s: %v", s.node.Name(), err)
		return
	}

	if n := len(s.Members()); n >= maxNodes || (n > replicationFactor && s.OneIn(2)) {
		clear(s.targets)
		s.node.Decommissioning = true
		err := s.primary.submit(metadata.Command{DrainNode: &metadata.DrainNode{Node: s.node.ID}})
		s.tracef("drain %s: %v", s.node.Name(), err)
		return
	}

	m := &world.Machine{ID: s.nextNodeID(), Disk: world.NewDisk(), Absent: true, UseJoin: true}
	s.Machines[m.ID] = m
	s.AddMachine(m)
	s.outcomes["added nodes"]++
}

// nextNodeID returns an unused ID in a rack with at most one member.
func (a *aging) nextNodeID() metadata.NodeID {
	members := make(map[string]int)
	for _, m := range a.Members() {
		members[a.Rack(m.ID)]++
	}
	id := slices.Max(a.NodeIDs) + 1
	for members[a.Rack(id)] > 1 {
		id++
	}
	return id
}

// rebalance returns all partitions to the supervisor, and verifies that it balances each topic.
func (a *aging) rebalance() {
	a.eventually("unpin the replicas", func() error {
		return a.primary.submit(metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}})
	})
	// A node that has failed to receive a replica gets no other for up to a day.
	for _, cooldown := range []time.Duration{time.Minute, time.Minute, time.Hour, day} {
		a.idle(cooldown)
		a.eventually("stabilize the cluster", a.checkStable)
		if a.checkBalanced() == nil {
			return
		}
	}
	a.eventually("balance the cluster", a.checkBalanced)
}

// checkBalanced returns an error if a topic's replicas or preferred leaders differ by more than one between nodes.
func (a *aging) checkBalanced() error {
	if a.Racks > 0 {
		return nil // Rack diversity takes precedence.
	}

	for _, s := range a.streams {
		members := a.Members()
		replicas := make([]int, len(members))
		leaders := make([]int, len(members))
		for i, m := range members {
			for _, l := range s.logs {
				position := slices.Index(a.voters(l), m.ID)
				if position >= 0 {
					replicas[i]++
				}
				if position == 0 {
					leaders[i]++
				}
			}
		}

		if slices.Max(replicas) > slices.Min(replicas)+1 || slices.Max(leaders) > slices.Min(leaders)+1 {
			return fmt.Errorf("the nodes have %v replicas and %v preferred leaders of %s", replicas, leaders, s.name)
		}
	}
	return nil
}

// checkStable returns an error unless all nodes are ready and no replica is moving or lagging.
func (a *aging) checkStable() error {
	for _, m := range a.Members() {
		if a.primary.serving(m.ID) == nil {
			return fmt.Errorf("%s does not serve clients", m.Name())
		}
		if n := a.image().Nodes[m.ID]; n == nil || !n.AcceptsReplicas() {
			return fmt.Errorf("%s is joining or leaving", m.Name())
		}
	}

	_, err := command(a.primary, func(ctx context.Context, n *node.Node) (struct{}, error) {
		if h := n.Health(ctx); !h.Healthy || h.IsReassigning() || h.Partitions.UnderReplicated > 0 {
			return struct{}{}, fmt.Errorf("%d partitions are moving and %d are under-replicated: %+v",
				h.Partitions.Moving, h.Partitions.UnderReplicated, h.Problems)
		}
		return struct{}{}, nil
	})
	return err
}

func (c *cluster) submit(change metadata.Command) error {
	_, err := command(c, func(ctx context.Context, n *node.Node) (struct{}, error) {
		return struct{}{}, n.SubmitAdminCommand(ctx, change)
	})
	return err
}

// reassign cancels the move of a partition if nodes is nil.
func (c client) reassign(k source.Key, nodes []metadata.NodeID) error {
	p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: k.Index}
	for _, n := range nodes {
		p.Replicas = append(p.Replicas, int32(n))
	}

	r := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	r.TimeoutMillis = serverTimeoutMS
	r.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: k.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p},
	}}

	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
