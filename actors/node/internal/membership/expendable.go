package membership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A retired disk is declared lost automatically only if every Raft group with a voter on it has a
// leader elsewhere and a caught-up majority without it. That leader has all acknowledged writes,
// and its followers lag by at most a heartbeat. The leaders are queried directly, because cached
// ISRs may be stale.

// partitionsNeedingNode returns the names of the partitions that have a voter on the node and are
// not in expendableRaftGroups, in metadata order.
func partitionsNeedingNode(
	i *metadata.Image, id metadata.NodeID, expendableRaftGroups []storage.RaftGroupID,
) (needed []string) {
	clusterhealth.ForEachPartition(i, func(p *metadata.Partition) {
		votes := slices.ContainsFunc(p.Members(), func(r metadata.Replica) bool {
			return r.Node == id && r.Role == metadata.Voter && !r.Lost
		})
		if votes && !slices.Contains(expendableRaftGroups, p.RaftGroup) {
			needed = append(needed, clusterhealth.PartitionName(p))
		}
	})
	return needed
}

// ledGroupsWithQuorumWithout returns the locally led Raft groups that have a caught-up majority
// without the given node.
func (m *Manager) ledGroupsWithQuorumWithout(id metadata.NodeID) []storage.RaftGroupID {
	i := m.nodeCtx.Image()
	expendableRaftGroups := []storage.RaftGroupID{}
	m.Replicas.Each(func(ref *replica.Ref) {
		v := ref.View()
		p := i.RaftGroup(ref.RaftGroup)
		if v.Role != replica.Leader || p == nil {
			return
		}

		voters := replicamgr.VoterSets(m.nodeCtx, ref)
		caughtUp := m.Leaders.LiveNodesOf(ref.RaftGroup, v.CaughtUp)
		if clusterhealth.HasQuorumWithout(voters, caughtUp, id) {
			expendableRaftGroups = append(expendableRaftGroups, ref.RaftGroup)
		}
	})
	return expendableRaftGroups
}

// expendableRPC returns the Raft groups led by the receiver that have a caught-up majority without
// the given node.
var expendableRPC = rpc.Method[metadata.NodeID, []storage.RaftGroupID]{Name: "expendable-replicas"}

func (m *Manager) handleExpendable(_ metadata.NodeID, id metadata.NodeID) ([]storage.RaftGroupID, error) {
	return m.ledGroupsWithQuorumWithout(id), nil
}

// expendableResponse caches a leader's response to expendableRPC, or its failure. One response
// covers all of the leader's Raft groups, and thousands may be checked in a row.
type expendableResponse struct {
	receivedAt time.Time
	raftGroups []storage.RaftGroupID
	known      bool
}

// expendableCacheTTL is the maximum age of a cached expendableResponse.
const expendableCacheTTL = time.Second

// IsReplicaExpendable reports whether the Raft group's leader has a caught-up majority without the
// local replica. known is false if no remote leader is known or it does not respond.
func (m *Manager) IsReplicaExpendable(s storage.RaftGroupID) (expendable, known bool) {
	leader := m.Leaders.LeaderOf(s)
	if !leader.Known || leader.Node == m.nodeCtx.ID {
		return false, false
	}

	value, _ := m.expendableCache.Load(leader.Node)
	cached, ok := value.(expendableResponse)
	if !ok || m.nodeCtx.Now().Sub(cached.receivedAt) > expendableCacheTTL {
		ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, joinTimeout/3)
		defer cancel()
		raftGroups, err := expendableRPC.Call(ctx, m.nodeCtx.Transport, leader.Node, m.nodeCtx.ID)
		cached = expendableResponse{receivedAt: m.nodeCtx.Now(), raftGroups: raftGroups, known: err == nil}
		m.expendableCache.Store(leader.Node, cached)
	}
	return slices.Contains(cached.raftGroups, s), cached.known
}

// DiskLossBlocker returns the reason why the cluster still needs the data on a node's disk, or ""
// if it does not.
func (m *Manager) DiskLossBlocker(id metadata.NodeID) string {
	ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, joinTimeout/3)
	defer cancel()

	expendableRaftGroups := m.ledGroupsWithQuorumWithout(id)
	byPeer := nodectx.QueryPeers(m.nodeCtx, id, func(peer metadata.NodeID) []storage.RaftGroupID {
		raftGroups, err := expendableRPC.Call(ctx, m.nodeCtx.Transport, peer, id)
		if err != nil {
			m.nodeCtx.Log.Warn("failed to query peer for expendable replicas", "peer", peer, "error", err)
		}
		return raftGroups
	})
	expendableRaftGroups = append(expendableRaftGroups, slices.Concat(byPeer...)...)

	// A leader that is down or did not respond has contributed no Raft groups, so its partitions
	// count as needing the disk.
	needed := partitionsNeedingNode(m.nodeCtx.Image(), id, expendableRaftGroups)
	if len(needed) == 0 {
		return m.lastCopyBlocker(id)
	}

	shown := needed[:min(len(needed), 5)]
	more := ""
	if n := len(needed) - len(shown); n > 0 {
		more = fmt.Sprintf(" and %d more", n)
	}
	return fmt.Sprintf("the retired disk of node %d may hold the only copy of some data: no caught-up majority "+
		"on other nodes for %s%s. Restart the other nodes or restore the disk; if it is "+
		"permanently lost, run troupe cluster replace %d", id, strings.Join(shown, ", "), more, id)
}

// lastCopyBlocker returns the reason why a pending repair may need a node's disk, or "" if none
// does.
func (m *Manager) lastCopyBlocker(id metadata.NodeID) string {
	if m.LastCopyImpact == nil {
		return ""
	}

	risks := m.LastCopyImpact(id)
	if len(risks) == 0 {
		return ""
	}
	return fmt.Sprintf("the disk of node %d is still needed (%s). Restore the disk; if it is permanently lost, run "+
		"troupe cluster replace %[1]d --accept-data-loss", id, risks[0])
}
