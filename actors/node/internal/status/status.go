package status

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Status summarizes the local node for health checks and operators.
type Status struct {
	Node       metadata.NodeID `json:"Node"`
	ClusterID  string          `json:"ClusterID"`
	MetaLeader metadata.NodeID `json:"MetaLeader"` // -1 if unknown
	Replicas   int             `json:"Replicas"`   // running replicas, including the metadata replica
	Leaders    int             `json:"Leaders"`    // running replicas that are leaders
	Leaderless int             `json:"Leaderless"` // local replicas without a known leader
	// LeaderlessWithQuorum counts the leaderless replicas for which a majority of the voters is
	// available.
	LeaderlessWithQuorum int `json:"LeaderlessWithQuorum"`
	// Local voters that have not been in sync since the node started.
	CatchingUp  int               `json:"CatchingUp"`
	Quarantined int64             `json:"Quarantined"` // out-of-service local replicas
	Restored    int64             `json:"Restored"`    // snapshots installed since startup
	Draining    bool              `json:"Draining"`
	Disk        string            `json:"Disk"`     // ok, low (writes are rejected) or full
	DiskFree    int64             `json:"DiskFree"` // bytes
	InFlight    inflight.Snapshot `json:"InFlight"` // all zero when no client request is active
	Joined      bool              `json:"Joined"`   // the node is registered and serves clients
}

// Status returns the status of the local node.
func (o *Observer) Status() Status {
	s := Status{
		Node:        o.nodeCtx.ID,
		ClusterID:   o.nodeCtx.Image().ClusterID,
		MetaLeader:  o.nodeCtx.MetaLeader(),
		Restored:    o.ReplicaMgr.SnapshotsRestored(),
		Quarantined: int64(len(o.ReplicaMgr.Lost())),
		Draining:    o.Leaders.Draining(),
		Disk:        o.Space.LocalLevel().String(),
		DiskFree:    o.Space.Free(),
		InFlight:    o.InFlight.Read(),
	}

	image := o.nodeCtx.Image()
	o.Replicas.Each(func(r *replica.Ref) {
		v := r.View()
		s.Replicas++
		if v.Role == replica.Leader {
			s.Leaders++
		}
		if v.Leader == 0 {
			s.Leaderless++
			if !o.lacksQuorum(image.RaftGroup(r.RaftGroup)) {
				s.LeaderlessWithQuorum++
			}
		} else if o.isCatchingUp(r, v) {
			s.CatchingUp++
		}
	})

	s.Joined = o.hasJoined()
	return s
}

// isCatchingUp reports whether a voter has not caught up with its leader since startup. Later lag is
// ignored, so that brief lag under load does not affect readiness.
func (o *Observer) isCatchingUp(r *replica.Ref, v *replica.View) bool {
	if v.Role == replica.Leader || v.Role == replica.Learner {
		return false
	}
	if _, ok := o.caughtUp.Load(r.Replica); ok {
		return false
	}
	if !o.Leaders.CaughtUp(r.RaftGroup, r.Replica) {
		return true
	}
	o.caughtUp.Store(r.Replica, struct{}{})
	return false
}

// CheckReady returns nil if the node can accept new clients, and the reason otherwise. A partition
// without quorum does not affect readiness, because no other node can serve it either.
func (o *Observer) CheckReady() error {
	if err := o.checkReady(); err != nil {
		return o.withMismatches(err)
	}
	return nil
}

func (o *Observer) checkReady() error {
	s, view := o.Status(), o.nodeCtx.Health()
	local, rejection := view.Local(), o.checkAdmission()

	switch {
	case s.Draining:
		return errors.New("draining: transferring leaderships")
	case rejection != nil:
		return rejection
	case local.State == nodehealth.Stale:
		return nodectx.ErrFenced
	case local.State == nodehealth.Isolated:
		return fmt.Errorf("node is isolated: %s", local.Cause)
	case local.State == nodehealth.Impaired:
		return fmt.Errorf("node is impaired: %s", local.Cause)
	case view.FailingOver && o.wasReady.Load():
		return nil // the elections that a faulty peer causes must not take this node out of service
	}

	// Even a routine leadership transfer leaves the replicas without a leader for a moment.
	if s.LeaderlessWithQuorum > 0 && o.wasReady.Load() && !o.hasOverdueElection() {
		s.LeaderlessWithQuorum = 0
	}

	err := cmp.Or(o.checkRebuilt(), s.checkReplicas())
	o.wasReady.Store(err == nil)
	return err
}

// electionGracePeriod is the time for which a ready node tolerates a replica without a leader. It
// exceeds the second that node health needs to notice a link that fails during an election.
const electionGracePeriod = 2 * time.Second

// hasOverdueElection reports whether a local replica has a quorum, but has had no leader for
// electionGracePeriod or since it was opened.
func (o *Observer) hasOverdueElection() (overdue bool) {
	image, now := o.nodeCtx.Image(), o.nodeCtx.Now()
	o.Replicas.Each(func(r *replica.Ref) {
		if r.View().Leader != 0 {
			return
		}

		// The absolute value keeps a backward step of the clock from extending the period.
		isRecent := now.Sub(r.LeaderLostAt()).Abs() < electionGracePeriod
		if !isRecent && !o.lacksQuorum(image.RaftGroup(r.RaftGroup)) {
			overdue = true
		}
	})
	return overdue
}

// checkRebuilt returns an error until the voters that this node lacked at startup are replaced, so
// that an orchestrator does not stop a second node meanwhile. It ignores later losses, because one
// corrupt replica on each node would otherwise leave no node ready.
func (o *Observer) checkRebuilt() error {
	if o.rebuilt.Load() {
		return nil
	}

	image := o.nodeCtx.Image()
	isLostHere := func(r metadata.Replica) bool { return r.Node == o.nodeCtx.ID && image.IsReplicaLost(r) }
	lost, rebuilding := 0, 0
	clusterhealth.ForEachPartition(image, func(p *metadata.Partition) {
		if !slices.ContainsFunc(p.CurrentVoters(), isLostHere) {
			return
		}
		lost++
		if !o.lacksQuorum(p) {
			rebuilding++
		}
	})

	if rebuilding > 0 {
		return fmt.Errorf("%d lost replicas of this node are not rebuilt yet; see troupe cluster moves", rebuilding)
	}

	// Lost voters of a partition without quorum do not affect readiness, but they keep this check
	// active, so that it applies once their rebuild becomes possible.
	o.rebuilt.Store(lost == 0)
	return nil
}

// checkReplicas returns an error if a local replica waits for an election or is catching up.
func (s *Status) checkReplicas() error {
	switch {
	case s.MetaLeader < 0:
		return errors.New("the metadata has no leader")
	case s.LeaderlessWithQuorum > 0:
		return fmt.Errorf("%d of %d local replicas have no leader, although a quorum is available",
			s.LeaderlessWithQuorum, s.Replicas)
	case s.CatchingUp > 0:
		return fmt.Errorf("%d of %d local replicas are not yet in sync with their leaders", s.CatchingUp, s.Replicas)
	}
	return nil
}

// Digest summarizes a replica's log for comparison between nodes.
type Digest struct {
	RaftGroup     uint64 `json:"raft_group"`
	Replica       uint64 `json:"replica"`
	Applied       uint64 `json:"applied"`
	LogStart      int64  `json:"log_start"`
	HighWatermark int64  `json:"high_watermark"`
	// Hash is the SHA-256 of the index, term and data of every retained committed entry.
	Hash string `json:"hash"`
}

// ErrNoReplica is returned for a partition that has no replica on this node.
var ErrNoReplica = errors.New("no replica of this partition runs on this node")

// Digest computes the digest of a replica on this node. It reads the whole log.
func (o *Observer) Digest(topic string, partition int32) (Digest, error) {
	p := o.nodeCtx.Image().Partition(topic, partition)
	if p == nil {
		return Digest{}, ErrNoReplica
	}
	ref := o.Replicas.Get(p.RaftGroup)
	if ref == nil {
		return Digest{}, ErrNoReplica
	}

	v := ref.View()
	applied, hash, err := v.Digest()
	return Digest{
		RaftGroup:     uint64(p.RaftGroup),
		Replica:       uint64(ref.Replica),
		Applied:       applied,
		LogStart:      v.LogStart,
		HighWatermark: v.HighWatermark,
		Hash:          hash,
	}, err
}
