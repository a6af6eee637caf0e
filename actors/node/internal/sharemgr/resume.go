package sharemgr

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// resumeInterval is the interval between scans for pending dead letters.
const resumeInterval = 5 * time.Second

// resumeRPC names share partitions that the receiver leads and that have pending dead letters.
var resumeRPC = rpc.Method[[]sharestate.Key, rpc.Empty]{Name: "resume-dead-letters"}

// RunDeadLetterResumption reports pending dead letters to their partition leaders until the node
// stops. A new leader does not know a partition's share groups. It would otherwise wait for a
// member to fetch, while retention deletes the source records.
func (m *Manager) RunDeadLetterResumption() {
	notify := func(_ int64, c *sharestate.Coordinator) {
		if keys := c.PendingDeadLetters(); len(keys) > 0 {
			m.nodeCtx.StartTask(func() { m.notifyLeaders(keys) })
		}
	}
	m.nodeCtx.Every(resumeInterval, func(time.Time) { m.states.DoAll(notify, func(*protocol.Error) {}) })
}

// notifyLeaders passes each key to its partition's leader. The next scan repeats a failed attempt.
func (m *Manager) notifyLeaders(keys []sharestate.Key) {
	byLeader := make(map[metadata.NodeID][]sharestate.Key)
	for _, k := range keys {
		if p := m.resumablePartition(k); p != nil {
			if leader := m.options.Leaders.LeaderOf(p.RaftGroup); leader.Known {
				byLeader[leader.Node] = append(byLeader[leader.Node], k)
			}
		}
	}

	for _, node := range slices.Sorted(maps.Keys(byLeader)) {
		if node == m.nodeCtx.ID {
			m.resumeLocal(byLeader[node])
			continue
		}
		ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, resumeInterval)
		if _, err := resumeRPC.Call(ctx, m.nodeCtx.Transport, node, byLeader[node]); err != nil {
			m.nodeCtx.Log.Debug("failed to notify peer", "peer", node, "rpc", resumeRPC.Name, "error", err)
		}
		cancel()
	}
}

func (m *Manager) handleResume(_ metadata.NodeID, keys []sharestate.Key) (rpc.Empty, error) {
	m.resumeLocal(keys)
	return rpc.Empty{}, nil
}

// resumeLocal resumes the dead letters of the share partitions that have a local replica.
func (m *Manager) resumeLocal(keys []sharestate.Key) {
	var targets []sharepartition.Target
	for _, k := range keys {
		if p := m.resumablePartition(k); p != nil {
			if ref := m.options.Coordinator.Replica(p.RaftGroup); ref != nil {
				targets = append(targets, sharepartition.Target{Key: k, Replica: ref, Name: p.Topic})
			}
		}
	}
	m.ResumeDeadLetters(targets, m.options.Client.ShareGroupSettings)
}

// resumablePartition returns the partition of k, or nil if it does not exist or a restore or mirror
// is filling it. Loading a state discards its part beyond the log end.
func (m *Manager) resumablePartition(k sharestate.Key) *metadata.Partition {
	image := m.nodeCtx.Image()
	t := image.ByID[k.Topic]
	if t == nil || image.CheckOperation(t, metadata.OpBrokerWrite) != nil {
		return nil
	}
	return image.Partition(t.Name, k.Partition)
}
