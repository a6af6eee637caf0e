package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// Recovery is the record of a time when the operator had shards go on without their majority.
type Recovery struct {
	At         int64                `json:"At"` // ms since the epoch
	Lost       []NodeID             `json:"Lost"`
	RaftGroups []RecoveredRaftGroup `json:"Shards"`
	Gone       []string             `json:"Gone,omitempty"` // partitions of which nothing was left

	Unknown Unknown `json:"-"`
}

// RecoveredShard is one of the shards.
type RecoveredRaftGroup struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Name      string              `json:"Name"`
	Node      NodeID              `json:"Node"` // whose replica went on
	// what it knew to be committed; what lay behind may be lost, or may have come to count without
	// having been acknowledged
	HighWatermark int64 `json:"HighWatermark"`

	Unknown Unknown `json:"-"`
}

// RecordRecovery keeps the record for good, and buries the incarnations of the lost nodes: none of
// their disks comes back, and their replicas are replaced.
type RecordRecovery struct {
	Recovery Recovery `json:"Recovery"`
}

func (c *RecordRecovery) apply(i *Image, r *Result) *protocol.Error {
	for _, n := range c.Recovery.Lost {
		if i.Nodes[n] == nil || i.Nodes[n].State == Replacing {
			continue
		}
		if err := (&ReplaceNode{Node: n}).apply(i, r); err != nil {
			return err
		}
	}
	i.Recoveries = append(slices.Clone(i.Recoveries), c.Recovery)
	if i.AtLevel4() {
		for _, s := range c.Recovery.RaftGroups {
			i.begunAnew(s.RaftGroup)
		}
	}
	return nil
}

// begunAnew has a shard's members count as they are seen from now on: the log that it goes on with
// may end before the entry as of which they were seen last.
func (i *Image) begunAnew(s storage.RaftGroupID) {
	if before := i.RaftGroup(s); before != nil {
		p := *before
		p.Settled, p.Version = 0, i.Index
		i.set(&p)
	}
}
