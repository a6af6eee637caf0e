package replicamgr

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	membershipReportInterval = 2 * tickInterval
	membershipConfirmTimeout = time.Second // base timeout of durableMembershipRPC
)

// ReportMembershipChanges periodically reports the membership changes of locally led Raft groups to
// the metadata, until the node stops.
//
// The metadata holds the desired assignment, and each Raft group's configuration holds the actual
// membership. A move ends, and the old replicas are deleted, only after the leader has reported the
// new configuration. A report can be lost, and a leader can fail before it sends one. Each
// round therefore compares the two states instead of reacting to events, and a new leader continues
// without any handover (ADR 15).
func (mgr *Manager) ReportMembershipChanges() {
	var last *metadata.Image
	mgr.nodeCtx.Every(membershipReportInterval, func(time.Time) { last = mgr.reportMembershipOnce(last) })
}

// reportMembershipOnce runs one reporting round. It returns the current image if no change was
// found, and nil otherwise. last is the previous round's result.
func (mgr *Manager) reportMembershipOnce(last *metadata.Image) *metadata.Image {
	image := mgr.nodeCtx.Image()
	reports, rewound := mgr.collectMembershipChanges(image, image == last)

	// A report can fail, and its replica can be idle by the next round. That round must not skip
	// idle replicas.
	last = image
	if len(reports)+len(rewound) > 0 {
		last = nil
	}

	reports = append(reports, mgr.filterStillLeader(rewound)...)
	reports = mgr.filterDurable(reports)
	if len(reports) > 0 {
		mgr.submitMembershipReports(reports)
	}
	return last
}

// collectMembershipChanges returns the locally led Raft groups whose membership differs from the
// image. If sameImage is set, it skips replicas that have been idle since the last round. The
// metadata ignores reports at or below the last reported index, so those are returned separately;
// see rewoundReport.
func (mgr *Manager) collectMembershipChanges(
	i *metadata.Image, sameImage bool,
) (reports []metadata.MembershipReport, rewound []rewoundReport) {
	for _, ref := range mgr.replicas.snapshot().refs {
		v := ref.View()
		stayedIdle := ref.StayedIdle()
		if (stayedIdle && sameImage) || v.Role != replica.Leader {
			continue
		}

		p := i.RaftGroup(ref.RaftGroup)
		membership := ref.Membership()
		if p == nil || !isSettled(membership) || membership.Version != p.Version {
			continue
		}

		report := metadata.MembershipReport{
			RaftGroup: ref.RaftGroup,
			Version:   membership.Version,
			Index:     membershipIndex(v, membership),
			Voters:    ReplicaIDs(membership.Conf.GetVoters()),
			Learners:  ReplicaIDs(membership.Conf.GetLearners()),
		}
		if !p.NeedsMembershipReport(report.Voters, report.Learners) {
			continue
		}

		switch {
		case report.Index > p.ReportedIndex:
			reports = append(reports, report)
		case v.Conf == membership.Conf && report.RaftGroup != metadata.MetaRaftGroup:
			report.Index = p.ReportedIndex + 1
			rewound = append(rewound, rewoundReport{ref: ref, epoch: v.Epoch, report: report})
		}
	}
	return reports, rewound
}

// isSettled reports whether a published membership is durable and not in joint consensus. m may be
// nil.
func isSettled(m *replica.Membership) bool {
	return m != nil && m.Durable && len(m.Conf.GetVotersOutgoing()) == 0
}

// ReplicaIDs converts Raft node IDs to replica IDs.
func ReplicaIDs(ids []uint64) []storage.ReplicaID {
	out := make([]storage.ReplicaID, len(ids))
	for i, id := range ids {
		out[i] = storage.ReplicaID(id)
	}
	return out
}

// filterDurable returns the reports whose configuration a majority of the voters has persisted. A
// report causes removed replicas to be deleted, so a crash must not restore a configuration that
// needs them.
func (mgr *Manager) filterDurable(reports []metadata.MembershipReport) []metadata.MembershipReport {
	if len(reports) == 0 {
		return nil
	}

	byNode := make(map[metadata.NodeID][]metadata.MembershipReport) // reports to confirm with each peer
	votes := make(map[storage.RaftGroupID]int)
	for _, s := range reports {
		members := mgr.nodeCtx.Members(s.RaftGroup)
		for _, v := range s.Voters {
			if node := members.NodeOf(v); node == mgr.nodeCtx.ID {
				votes[s.RaftGroup]++
			} else {
				byNode[node] = append(byNode[node], s)
			}
		}
	}

	var mu sync.Mutex
	var calls []func()
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		calls = append(calls, func() {
			durable := mgr.queryDurableMembership(node, byNode[node])
			mu.Lock()
			defer mu.Unlock()
			for _, s := range durable {
				votes[s]++
			}
		})
	}
	actors.RunConcurrently(mgr.nodeCtx, calls...)

	return slices.DeleteFunc(reports, func(s metadata.MembershipReport) bool {
		return votes[s.RaftGroup] <= len(s.Voters)/2
	})
}

// queryDurableMembership returns the Raft groups for which a peer has persisted the reported
// configuration, or nil on error.
func (mgr *Manager) queryDurableMembership(
	node metadata.NodeID, reports []metadata.MembershipReport,
) (durable []storage.RaftGroupID) {
	if !mgr.nodeCtx.Alive(node) {
		return nil
	}

	// Unconfirmed reports accumulate, so a fixed timeout that expires once could expire forever.
	ctx, end := mgr.confirmTimeouts.Begin(mgr.nodeCtx.Context, mgr.nodeCtx, node, membershipConfirmTimeout)
	defer end()
	durable, err := durableMembershipRPC.Call(ctx, mgr.nodeCtx.Transport, node, reports)
	if err != nil {
		return nil
	}
	return durable
}

// durableMembershipRPC returns the Raft groups for which the receiver has persisted the given
// configuration.
var durableMembershipRPC = rpc.Method[[]metadata.MembershipReport, []storage.RaftGroupID]{Name: "durable-membership"}

func (mgr *Manager) handleDurableMembership(
	_ metadata.NodeID, reports []metadata.MembershipReport,
) ([]storage.RaftGroupID, error) {
	durable := []storage.RaftGroupID{}
	for _, s := range reports {
		ref := mgr.replicas.Get(s.RaftGroup)
		if ref == nil {
			continue
		}

		membership := ref.Membership()
		if !isSettled(membership) {
			continue
		}
		conf := membership.Conf
		if equalReplicaSets(conf.GetVoters(), s.Voters) && equalReplicaSets(conf.GetLearners(), s.Learners) {
			durable = append(durable, s.RaftGroup)
		}
	}
	return durable, nil
}

// equalReplicaSets reports whether a and b contain the same IDs in any order.
func equalReplicaSets(a []uint64, b []storage.ReplicaID) bool {
	sorted := ReplicaIDs(a)
	slices.Sort(sorted)
	return slices.Equal(sorted, slices.Sorted(slices.Values(b)))
}

func (mgr *Manager) submitMembershipReports(reports []metadata.MembershipReport) {
	ctx, cancel := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, nodectx.CommandTimeout)
	defer cancel()
	command := metadata.Command{ReportMembership: &metadata.ReportMembership{RaftGroups: reports}}
	if _, err := mgr.Metadata.Submit(ctx, command); err != nil {
		if !mgr.nodeCtx.Stopped() {
			mgr.nodeCtx.Log.Debug("failed to report Raft group membership to the metadata", "error", err)
		}
		return
	}

	for _, s := range reports {
		mgr.nodeCtx.Log.Info("Raft group membership changed", "partition", mgr.nodeCtx.RaftGroupName(s.RaftGroup),
			"voters", s.Voters, "learners", s.Learners)
	}
}

// VoterSets returns the voter nodes in a local leader's Raft configuration: one set, or two during
// joint consensus. Lost or unknown replicas appear as -1. It returns nil if the configuration is
// unknown.
func VoterSets(nodeCtx *nodectx.Node, ref *replica.Ref) (sets [][]metadata.NodeID) {
	membership := ref.Membership()
	if membership == nil || membership.Conf == nil {
		return nil
	}

	members := nodeCtx.Members(ref.RaftGroup)
	lost := func(id storage.ReplicaID) bool {
		p := nodeCtx.Image().RaftGroup(ref.RaftGroup)
		return p != nil && slices.ContainsFunc(p.Leaving, func(r metadata.Replica) bool { return r.ID == id && r.Lost })
	}

	for _, voters := range [][]uint64{membership.Conf.GetVoters(), membership.Conf.GetVotersOutgoing()} {
		var nodes []metadata.NodeID
		for _, id := range voters {
			node := metadata.NodeID(-1)
			at := slices.IndexFunc(members, func(m replica.Member) bool { return m.Replica == storage.ReplicaID(id) })
			if at >= 0 && !lost(members[at].Replica) {
				node = members[at].Node
			}
			nodes = append(nodes, node)
		}
		if len(nodes) > 0 {
			sets = append(sets, nodes)
		}
	}
	return sets
}
