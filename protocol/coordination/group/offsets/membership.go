package offsets

import (
	"io"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// GroupTypes connects a Manager to the implementations of Membership.
type GroupTypes interface {
	// ResetMembership makes g an empty classic group.
	ResetMembership(g *Group, now int64)
	// Decode decodes a membership record. It returns nil for unknown record types.
	Decode(r coordination.Record) (coordination.Change, error)
}

// Membership holds the state of one group's rebalance protocol. An implementation embeds its Group
// and modifies it only through the Group's methods.
type Membership interface {
	// Type returns the Kafka group type name.
	Type() string
	// Summary returns the group's status for listings.
	Summary() Summary
	// IsEmpty reports whether the group has no current or pending members.
	IsEmpty() bool
	// ValidateOffsetCommit returns an error if the entire commit must be rejected.
	ValidateOffsetCommit(now int64, r *kmsg.OffsetCommitRequest) *kerr.Error
	// ValidateOffsetFetch returns an error if the member may not fetch offsets.
	ValidateOffsetFetch(member string, epoch int32) *kerr.Error
	// SubscriptionFilter returns a predicate for subscribed topics, whose offsets must not be
	// deleted. It returns an error if no offsets may be deleted.
	SubscriptionFilter() (func(topic string) bool, *kerr.Error)
	// OffsetRetentionStart returns a function that gives the start of a topic's offset retention
	// period: a timestamp, 0 to use the commit time, or RetainIndefinitely. ok is false if no
	// offset may expire.
	OffsetRetentionStart() (startTime func(topic string) int64, ok bool)
	// Tombstones returns the records that delete the group's metadata, but not its offsets.
	Tombstones() []coordination.Record

	// Deadline returns the next deadline, or 0 if no timer is running.
	Deadline() int64
	// Expire handles deadlines up to now and retries the write if Group.WriteDeferred is set.
	Expire(now int64)
	// ShiftDeadlines moves all deadlines by deltaMS.
	ShiftDeadlines(deltaMS int64)
	// OnLoaded initializes volatile state after replay.
	OnLoaded(now int64)
	// Abandon fails all waiting requests with cause.
	Abandon(cause *kerr.Error)
	// MemoryBytes returns the memory currently charged for the membership.
	MemoryBytes() int64
	// Audit writes the persisted member state to w, or nothing while it has unlogged changes. It
	// returns an error if caches or memory accounting are inconsistent.
	Audit(w io.Writer) error
}

// RetainIndefinitely is the retention start time of offsets that members still use.
const RetainIndefinitely = math.MaxInt64

// RetainWhileSubscribed helps implement Membership.OffsetRetentionStart. Offsets of subscribed
// topics never expire. In an empty group, retention starts at EmptySince.
func (g *Group) RetainWhileSubscribed(isSubscribed func(topic string) bool) (startTime func(topic string) int64) {
	if g.membership.IsEmpty() {
		return func(string) int64 { return g.EmptySince }
	}
	return func(topic string) int64 {
		if isSubscribed(topic) {
			return RetainIndefinitely
		}
		return 0
	}
}

// Summary describes a group's status.
type Summary struct {
	State        string `json:"State"`
	ProtocolType string `json:"ProtocolType"`
	Members      int    `json:"Members"`
	Epoch        int32  `json:"Epoch"` // group epoch, or the generation of a classic group
	// AssignmentTime is the time of the last assignment in Unix milliseconds, or 0 if unknown.
	AssignmentTime int64 `json:"AssignmentTime"`
}

// Kafka group type names. An empty group changes type when a member joins with another protocol.
// Share groups are the exception: they retain their partition state until deleted.
const (
	Classic  = "classic" // includes offset-only groups
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)
