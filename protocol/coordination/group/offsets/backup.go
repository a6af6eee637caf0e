package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// RestoredOffset is a committed offset from a backup. It has no leader epoch, because the epochs of
// a restored partition are unrelated to the original epochs.
type RestoredOffset struct {
	Partition int32  `json:"Partition"`
	Offset    int64  `json:"Offset"`
	Metadata  []byte `json:"Metadata,omitempty"` // not necessarily valid UTF-8
}

// GroupIDs returns the sorted IDs of all groups.
func (mgr *Manager) GroupIDs() []string { return matchingGroupIDs(mgr.groups, anyGroup) }

// RestoreOffsets writes a group's offsets for one topic, even if the group has members. Their
// retention starts at now. The caller must wait for the write with AfterCommit.
func (mgr *Manager) RestoreOffsets(now int64, group, topic string, id [16]byte, all []RestoredOffset) *kerr.Error {
	g := mgr.groups[group]
	var growth int64
	switch {
	case len(all) == 0:
		return nil
	case g == nil:
		growth = groupOverhead
	case g.membership.Type() == Share:
		return kerr.InconsistentGroupProtocol
	}

	records := make([]coordination.Record, len(all))
	for i, r := range all {
		k := offsetKey{topic: topic, partition: r.Partition}
		o := committedOffset{
			offset: r.Offset, leaderEpoch: -1, metadata: string(r.Metadata), commitTime: now, topicID: id,
		}
		growth += g.offsetMemoryDelta(coordination.NoProducer, k, o)
		records[i] = offsetRecord(group, k, o)
	}

	if !mgr.memory.AdmitGrowth(group, growth) {
		return kerr.CoordinatorNotAvailable
	}
	return mgr.writer.Write(group, records)
}
