package status

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Status is how a node is, for health checks and people.
type Status struct {
	Node       metadata.NodeID `json:"Node"`
	ClusterID  string          `json:"ClusterID"`
	MetaLeader metadata.NodeID `json:"MetaLeader"` // -1 if unknown
	Replicas   int             `json:"Replicas"`   // that run here, __meta's included
	Leaders    int             `json:"Leaders"`    // of them
	Leaderless int             `json:"Leaderless"` // replicas here that know no leader
	// of those: others are up that make a majority, so that this node could know one
	Astray int `json:"Astray"`
	// voting replicas here that have not been in sync since the node started
	Behind      int               `json:"Behind"`
	Quarantined int64             `json:"Quarantined"` // replicas here that are out of service
	Restored    int64             `json:"Restored"`    // times a replica here caught up by a snapshot since the start
	Draining    bool              `json:"Draining"`
	Disk        string            `json:"Disk"`     // ample, low (writes are refused) or full
	DiskFree    int64             `json:"DiskFree"` // bytes
	InFlight    inflight.Snapshot `json:"InFlight"` // all at zero if no client wants anything
	Joined      bool              `json:"Joined"`   // a member that serves clients
}

// Status tells how the node is.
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
			if o.missing(image.RaftGroup(r.RaftGroup)) == "" {
				s.Astray++
			}
		} else if o.behind(r, v) {
			s.Behind++
		}
	})
	select {
	case <-o.Ready:
		s.Joined = true
	default:
	}
	return s
}

// behind reports whether a replica that votes has yet to catch up, by its leader's own word. One
// that has once been in sync stays counted: that a busy node's replicas fall back for a moment is
// no reason to turn clients away.
func (o *Observer) behind(r *replica.Ref, v *replica.View) bool {
	if v.Role == replica.Leader || v.Role == replica.Learner {
		return false
	}
	if _, caught := o.caughtUp.Load(r.Replica); caught {
		return false
	}
	if !o.Leaders.InSync(r.RaftGroup, r.Replica) {
		return true
	}
	o.caughtUp.Store(r.Replica, struct{}{})
	return false
}

// Unready tells why the node should not get new clients now, nil if it should. That a partition has
// no majority is no reason: it is no better elsewhere, and the node serves the others.
func (o *Observer) Unready() error {
	s := o.Status()
	switch {
	case s.Draining:
		return errors.New("draining: leaderships are being handed over")
	case !s.Joined && o.LastJoinError() != "":
		return fmt.Errorf("not a member of the cluster yet: %s", o.LastJoinError())
	case !s.Joined:
		return errors.New("not a member of the cluster yet")
	case o.nodeCtx.Fenced():
		return nodectx.ErrFenced
	case s.MetaLeader < 0:
		return errors.New("the metadata has no leader")
	case s.Astray > 0:
		return fmt.Errorf("%d of %d replicas here know no leader, though a majority is up", s.Astray, s.Replicas)
	case s.Behind > 0:
		return fmt.Errorf("%d of %d replicas here have yet to catch up with their leaders", s.Behind, s.Replicas)
	}
	return nil
}

// Digest is what one replica holds, to be compared between the nodes.
type Digest struct {
	RaftGroup     uint64 `json:"shard"`
	Replica       uint64 `json:"replica"`
	Applied       uint64 `json:"applied"`
	LogStart      int64  `json:"log_start"`
	HighWatermark int64  `json:"high_watermark"`
	// SHA-256 over index, term and data of every committed entry kept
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
	return Digest{uint64(p.RaftGroup), uint64(ref.Replica), applied, v.LogStart, v.HighWatermark, hash}, err
}
