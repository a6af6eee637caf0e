package offsets

import (
	"io"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Kinds are the kinds of groups that there are.
type Kinds interface {
	// Empty makes a group one that nobody is in, of the classic kind.
	Empty(g *Group, now int64)
	// Decode reads a record that is not about an offset: what it says of members. It returns nil for
	// one of no kind that is known.
	Decode(r coordination.Record) (coordination.Change, error)
}

// Kind is how the members of a group come together: one protocol of clients, with the state that it
// needs. A kind embeds the Group that it is of, and changes nothing of the group but by its
// methods.
type Kind interface {
	// Type is Kafka's name of the kind.
	Type() string
	// Summary is how the group shows to those who list groups.
	Summary() Summary
	// Vacant reports whether nobody is a member, or is about to be one.
	Vacant() bool
	// MayCommit tells why a commit of offsets is refused as a whole.
	MayCommit(now int64, r *kmsg.OffsetCommitRequest) *kerr.Error
	// MayFetch tells why a member may not fetch offsets.
	MayFetch(member string, epoch int32) *kerr.Error
	// Consumed reports which topics members read, whose offsets nobody may delete, or why none may be
	// deleted.
	Consumed() (func(topic string) bool, *kerr.Error)
	// Needed tells until when the offsets of a topic were needed, however old they are: 0 if they are
	// as old as their commits, StillNeeded if members read it. ok is false if no offset may expire.
	Needed() (until func(topic string) int64, ok bool)
	// Tombstones delete what records say of it. What they say of offsets stays.
	Tombstones() []coordination.Record

	// Deadline is when something is due, 0 if never.
	Deadline() int64
	// Expire does what is due, and, if the group is behind, what the log took no write for.
	Expire(now int64)
	// Shift moves all deadlines by so many ms.
	Shift(by int64)
	// Loaded begins what no record says.
	Loaded(now int64)
	// Abandon answers everybody who waits.
	Abandon(cause *kerr.Error)
	// Bytes is what was charged for it and not given back.
	Bytes() int64
	// Audit writes all that records say of the members, or nothing while the group runs ahead of them.
	// It returns an error if what is remembered or charged does not fit the members.
	Audit(w io.Writer) error
}

// StillNeeded is until when offsets are needed that members go on from.
const StillNeeded = math.MaxInt64

// While tells until when the offsets of a topic were needed, for Kind.Needed: those of topics
// that members read are, and all were until the last member left.
func (g *Group) While(read func(topic string) bool) (until func(topic string) int64) {
	if g.kind.Vacant() {
		return func(string) int64 { return g.Deserted }
	}
	return func(topic string) int64 {
		if read(topic) {
			return StillNeeded
		}
		return 0
	}
}

// Summary is how a group shows.
type Summary struct {
	State        string `json:"State"`
	ProtocolType string `json:"ProtocolType"`
	Members      int    `json:"Members"`
	Epoch        int32  `json:"Epoch"` // it grows with every change of who reads what; a classic group's generation
	// Assigned is when its work was given out last, in ms; 0 if that is not known.
	Assigned int64 `json:"Assigned"`
}

// Kafka's names of kinds. A group that nobody is in becomes one of another kind when somebody joins
// it so; not a share group, which is where it is in its partitions until somebody deletes it.
const (
	Classic  = "classic" // also of a group that has offsets only
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)
