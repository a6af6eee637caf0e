package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// RecreatePartition replaces the Raft group of a partition that lost all its replicas (ADR 36). It is
// rejected while any replica may return, and has no effect if the group no longer exists.
type RecreatePartition struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	// Nodes are the new voters, preferred leader first. If they are fewer than the partition's
	// replication factor, the supervisor adds the rest when it can.
	Nodes []NodeID `json:"Nodes"`

	// The remaining fields are copied to the Partition.
	FirstTerm       uint64 `json:"FirstTerm"`
	FirstOffset     int64  `json:"FirstOffset,omitempty"`
	InitialLogStart int64  `json:"InitialLogStart,omitempty"`
	InitialState    []byte `json:"InitialState,omitempty"`
}

func (c *RecreatePartition) apply(i *Image, _ *Result) *protocol.Error {
	old := i.RaftGroup(c.RaftGroup)
	if old == nil {
		return nil
	}

	// A replica on a retired disk never rejoins, so its records cannot mix with the new ones, and
	// its node never deletes it.
	mayReturn := func(r Replica) bool { return r.HasJoined() && !i.IsReplicaLost(r) }
	if c.RaftGroup == MetaRaftGroup || slices.ContainsFunc(old.Members(), mayReturn) {
		return protocol.Errorf(kerr.InvalidRequest,
			"cannot recreate Raft group %d: it has a replica on a disk that was not declared lost", c.RaftGroup)
	}
	if err := i.ValidatePlacement([][]NodeID{c.Nodes}, len(c.Nodes)); err != nil {
		return err
	}

	assignment := *old
	assignment.Replicas = nil
	assignment.Leaving = nil
	for _, n := range c.Nodes {
		assignment.Replicas = append(assignment.Replicas, Replica{Node: n})
	}
	if len(c.Nodes) < old.ReplicationFactor() {
		assignment.TargetVoters = max(old.TargetVoters, old.ReplicationFactor())
	}

	p, err := i.emptyReplacement(&assignment, c.FirstTerm)
	if err != nil {
		return err
	}
	p.FirstOffset = c.FirstOffset
	p.InitialLogStart = c.InitialLogStart
	p.InitialState = c.InitialState
	i.replacePartition(old, p)

	// A promotion that has already checked the lost partition must repeat its checks.
	if link := i.Topics[old.Topic].Mirror; link.Active() && i.Mirrors[link.Name] != nil {
		m := *i.Mirrors[link.Name]
		m.Recopies++
		i.setMirror(m)
	}
	return nil
}

// IsRecreated reports whether p continues a log whose records and producer state were lost.
func (p *Partition) IsRecreated() bool { return p.FirstOffset > 0 }
