package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// Recovery records an operator's forced recovery of Raft groups that lost their quorum.
type Recovery struct {
	At         int64                `json:"At"` // ms since the epoch
	Lost       []NodeID             `json:"Lost"`
	RaftGroups []RecoveredRaftGroup `json:"RaftGroups"`
	// Recreated and Unrecoverable list the partitions with no surviving replica. The latter remained
	// offline.
	Recreated     []string `json:"Recreated,omitempty"`
	Unrecoverable []string `json:"Unrecoverable,omitempty"`

	Unknown Unknown `json:"-"`
}

// RecoveredRaftGroup describes one group in a Recovery.
type RecoveredRaftGroup struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Name      string              `json:"Name"`
	Node      NodeID              `json:"Node"` // host of the replica used for recovery
	// HighWatermark is the replica's high watermark before recovery. Later records may have been
	// lost, or committed without acknowledgement.
	HighWatermark int64 `json:"HighWatermark"`

	Unknown Unknown `json:"-"`
}

// RecordRecovery permanently stores a Recovery and retires the incarnations of the lost nodes, so
// that their replicas are replaced.
type RecordRecovery struct {
	Recovery Recovery `json:"Recovery"`
}

func (rr *RecordRecovery) apply(i *Image, r *Result) *protocol.Error {
	for _, n := range rr.Recovery.Lost {
		if i.Nodes[n] == nil || i.Nodes[n].State == Replacing {
			continue
		}
		if err := (&ReplaceNode{Node: n}).apply(i, r); err != nil {
			return err
		}
	}

	i.Recoveries = append(slices.Clone(i.Recoveries), rr.Recovery)
	for _, s := range rr.Recovery.RaftGroups {
		i.resetReportedIndex(s.RaftGroup)
	}
	return nil
}

// resetReportedIndex accepts new membership reports at any index, because a recovered log may end
// before the last reported index.
func (i *Image) resetReportedIndex(s storage.RaftGroupID) {
	if before := i.RaftGroup(s); before != nil {
		p := *before
		p.ReportedIndex = 0

		// The new version excludes delayed reports from before the recovery, which the index no
		// longer does.
		p.Version = i.Index
		i.setPartition(&p)
	}
}
