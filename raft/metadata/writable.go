package metadata

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// TopicMirror marks a topic as the read-only destination of a mirror.
type TopicMirror struct {
	Name     string  `json:"Name"`
	SourceID TopicID `json:"SourceID"` // zero if the source has no topic IDs
	// Shared contains, for each partition that existed before the mirror, the offset up to which it
	// equals the source.
	Shared []int64 `json:"Shared,omitempty"`
	// Promoted is set once the topic is writable. The link remains until the mirror is deleted.
	Promoted bool `json:"Promoted,omitempty"`

	Unknown Unknown `json:"-"`
}

// Active reports whether the topic is a read-only mirror. m may be nil.
func (m *TopicMirror) Active() bool { return m != nil && !m.Promoted }

// CheckWritable returns an error if clients may not change the topic's records or partition count.
func (t *Topic) CheckWritable() *protocol.Error {
	if t.Mirror.Active() {
		return protocol.Errorf(kerr.PolicyViolation,
			"topic %q is a read-only mirror: write to the source cluster, or run `troupe mirror promote %s`",
			t.Name, t.Mirror.Name)
	}
	return t.CheckAvailable()
}
