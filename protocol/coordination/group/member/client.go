package member

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Limits on member input. Kafka limits most of these only by their 16-bit length, but group records
// repeat them, so a small request could cause a large write.
const (
	maxClientBytes = 255 // client ID, as stored and as embedded in member IDs
	// MaxInstanceBytes limits group.instance.id, which clients validate like a topic name.
	MaxInstanceBytes    = 255
	MaxMemberBytes      = 255    // member ID
	MaxRackBytes        = 255    // rack ID
	MaxSubscribedTopics = 10_000 // topic names per member
	MaxTopicBytes       = 249    // topic name, as in Kafka
)

// Estimated memory overhead in bytes, excluding variable-length data.
const (
	MemberOverhead = 512
	IDOverhead     = 96
)

// GuaranteedMemberBytes is the size to which an existing member may grow even when the memory
// budget is exhausted.
const GuaranteedMemberBytes = 4 << 10

// Client identifies the sender of a request.
type Client struct {
	ID, Host string
	// Connection is the ID of the request's connection. IDs increase monotonically on each node and
	// are not persisted.
	Connection uint64
}

// WithTruncatedID returns c with its ID truncated to maxClientBytes.
func (c Client) WithTruncatedID() Client {
	return Client{ID: truncateUTF8(c.ID, maxClientBytes), Host: c.Host, Connection: c.Connection}
}

// truncateUTF8 truncates s to at most limit bytes at a rune boundary.
func truncateUTF8(s string, limit int) string {
	if len(s) <= limit {
		return s
	}

	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// RequestContext holds the topic metadata, authorization state and settings needed by a group
// request, all from one metadata image.
type RequestContext struct {
	// Version is positive and changes when the set of topics or a partition count changes.
	Version uint64
	Topics  offsets.TopicLookup
	// ACLVersion identifies the ACLs that determine which topics the client may describe.
	ACLVersion ACLVersion
	// AuthorizedTopics returns the sorted names of the topics that the client may describe and
	// therefore match by regular expression.
	AuthorizedTopics func() []string
	// RegexResult holds precomputed regular expression matches, or nil.
	RegexResult *RegexResult
	// SessionTimeoutMS and HeartbeatIntervalMS are the group's overrides or the node defaults.
	SessionTimeoutMS, HeartbeatIntervalMS int64
}

// ACLVersion identifies a client's permissions. All covers all principals and Own covers the
// client's principal. The permissions are unchanged if either value is unchanged.
type ACLVersion struct{ All, Own uint64 }

// RegexResult lists the sorted, authorized topics that match Regex. Version and ACLVersion come
// from the RequestContext used for matching and may be outdated.
type RegexResult struct {
	Regex      string
	Version    uint64
	ACLVersion ACLVersion
	Topics     []string
}

// SortedUnique returns a sorted, deduplicated copy of names.
func SortedUnique[T cmp.Ordered](names []T) []T {
	all := slices.Clone(names)
	slices.Sort(all)
	return slices.Compact(all)
}

// ValidateInstanceID returns an error unless member id currently owns instance. static maps
// instance IDs to member IDs. A nil instance denotes a dynamic member and is always valid.
func ValidateInstanceID(static map[string]string, instance *string, id string) *kerr.Error {
	if instance == nil || (static[*instance] == id && id != "") {
		return nil
	}
	if static[*instance] == "" {
		return kerr.UnknownMemberID
	}
	return kerr.FencedInstanceID
}

// UpdateInstanceID moves member id from instance ID previous to current in static. Either may be
// nil.
func UpdateInstanceID(static map[string]string, id string, previous, current *string) {
	if previous != nil && static[*previous] == id {
		delete(static, *previous)
	}
	if current != nil {
		static[*current] = id
	}
}

// TopicNameLookup returns the name of a topic ID, or "" if the topic does not exist.
type TopicNameLookup func(id [16]byte) string

// DescribeAssignment converts s for a group describe response, omitting deleted topics.
func DescribeAssignment(s Partitions, topicName TopicNameLookup) (a kmsg.Assignment) {
	a.TopicPartitions = []kmsg.AssignmentTopicPartition{}
	for _, t := range s {
		if name := topicName(t.Topic); name != "" {
			a.TopicPartitions = append(a.TopicPartitions,
				kmsg.AssignmentTopicPartition{TopicID: t.Topic, Topic: name, Partitions: t.Indexes})
		}
	}
	return a
}
