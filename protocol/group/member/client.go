package member

import (
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// What members of all kinds may choose. Kafka bounds most of it by the 16 bits of its length only;
// every record of a group repeats it, so a small request would become a large write.
const (
	maxClientBytes = 255 // of a client's id, in what is remembered and in a member's id
	// MaxInstanceBytes is of a static member's id, which clients hold to the rules of topics' names.
	MaxInstanceBytes = 255
	MaxMemberBytes   = 255    // of a member's id
	MaxRackBytes     = 255    // of a rack's name
	MaxSubscribed    = 10_000 // topics that a member names
	MaxTopicBytes    = 249    // of a topic's name, as Kafka
)

// What things take in memory beside their strings and bytes, about.
const (
	MemberOverhead = 512
	IDOverhead     = 96
)

// Slightly is how much a member that is in its group may take when nothing is left, if it does
// not take more already: those who live go on.
const Slightly = 4 << 10

// Client is who sends a request.
type Client struct {
	ID, Host string
	// Connection is the number of the one that the request came by: on a node a newer one has a
	// larger number. It is not kept.
	Connection uint64
}

// Cut is the client with an id of no more than maxClientBytes.
func (c Client) Cut() Client { return Client{cut(c.ID, maxClientBytes), c.Host, c.Connection} }

// cut shortens a string to so many bytes, by whole characters.
func cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// Surroundings are what a consumer group has to know beside what it holds itself, as of one image
// of the metadata.
type Surroundings struct {
	// Version is larger than 0, and another one when there are other topics, or larger ones.
	Version uint64
	Topics  offsets.TopicLookup
	// Rights stand for which of them the client may know of.
	Rights Rights
	// Visible are the names of the topics that the client may know of, in order: those that its
	// regular expression can find.
	Visible func() []string
	// Found is what was found of them already; nil if nothing was looked for.
	Found *Found
	// SessionTimeoutMS and HeartbeatIntervalMS are the group's own settings, or else the node's.
	SessionTimeoutMS, HeartbeatIntervalMS int64
}

// Rights stand for what a client may know of, which is the same while either number is: All stands
// for what everybody may, Own for what those may who have the client's name.
type Rights struct{ All, Own uint64 }

// Found are the visible topics that a regular expression matches, in order. Version and Rights
// are those of the surroundings in which they were looked for, which may have changed since.
type Found struct {
	Regex   string
	Version uint64
	Rights  Rights
	Topics  []string
}

// Sorted returns names in order, each once.
func Sorted(names []string) []string {
	all := slices.Clone(names)
	slices.Sort(all)
	return slices.Compact(all)
}

// IsInstance refuses a member that says it is a static one and is not it, or not any more. static
// holds member ids by instance id; a nil instance is a member that is not static.
func IsInstance(static map[string]string, instance *string, id string) *kerr.Error {
	if instance == nil || static[*instance] == id && id != "" {
		return nil
	}
	if static[*instance] == "" {
		return kerr.UnknownMemberID
	}
	return kerr.FencedInstanceID
}

// SetInstance has a member be another instance than it was, or none; static is as for IsInstance.
func SetInstance(static map[string]string, id string, was, is *string) {
	if was != nil && static[*was] == id {
		delete(static, *was)
	}
	if is != nil {
		static[*is] = id
	}
}

// TopicNamed returns the name of the topic with an id, "" if there is none.
type TopicNamed func(id [16]byte) string

// Described is a set of partitions as descriptions of groups have it, without topics that are gone.
func Described(s Partitions, named TopicNamed) (a kmsg.Assignment) {
	a.TopicPartitions = []kmsg.AssignmentTopicPartition{}
	for _, t := range s {
		if name := named(t.Topic); name != "" {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: t.Topic, Topic: name, Partitions: t.Indexes})
		}
	}
	return a
}
