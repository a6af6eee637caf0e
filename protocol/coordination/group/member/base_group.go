package member

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// BaseGroup provides memory accounting and record helpers for consumer, share and streams groups,
// which embed it.
type BaseGroup struct {
	*offsets.Group
	memoryBytes    int64
	blockedVersion uint64 // metadata version whose update was rejected by a read-only log
}

// AdjustMemory adds bytes, which may be negative, to the membership's memory usage.
func (g *BaseGroup) AdjustMemory(bytes int64) {
	g.memoryBytes += bytes
	g.Charge(bytes)
}

// WriteUpdate writes records, if any, that result from topic metadata at metadataVersion
// (RequestContext.Version) and, if memberChanged, from new member metadata.
func (g *BaseGroup) WriteUpdate(
	metadataVersion uint64, memberChanged bool, records []coordination.Record,
) *protocol.Error {
	if len(records) > 0 {
		if err := g.Write(records); err != nil {
			if !memberChanged && !g.Writable() {
				g.blockedVersion = metadataVersion
			}
			return &protocol.Error{Kafka: err}
		}
	}

	g.blockedVersion = 0
	return nil
}

// CheckWriteBlocked returns COORDINATOR_NOT_AVAILABLE for an unchanged member if the update for
// metadataVersion already failed and the log is still read-only. This avoids recomputing the update
// on every heartbeat.
func (g *BaseGroup) CheckWriteBlocked(metadataVersion uint64, memberChanged bool) *protocol.Error {
	if memberChanged || g.blockedVersion != metadataVersion || g.Writable() {
		return nil
	}
	return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
}

// MemoryBytes implements offsets.Membership.
func (g *BaseGroup) MemoryBytes() int64 { return g.memoryBytes }

// Abandon implements offsets.Membership. These groups have no waiting requests.
func (g *BaseGroup) Abandon(*kerr.Error) {}

// Key returns the group's record key of type t. subject is the member ID or regular expression, if
// t has a subject.
func (g *BaseGroup) Key(t *RecordType, subject string) Key {
	return Key{RecordType: t, Group: g.ID, Subject: subject}
}

// TombstonesFor returns a tombstone of each type for subject.
func (g *BaseGroup) TombstonesFor(subject string, types ...*RecordType) (records []coordination.Record) {
	for _, t := range types {
		records = append(records, g.Key(t, subject).Record(nil))
	}
	return records
}
