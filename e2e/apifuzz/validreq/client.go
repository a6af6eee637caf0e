package validreq

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client is the honest half of a hostile client. It has things of its own that requests need: a
// topic, members of groups, a session, an open transaction. What hostile requests have broken it
// makes again, so that a request is refused for its one extreme and nothing else.
type Client struct {
	*link
	ctx context.Context
	id  string // of the client, in the names of all that it has
	now int    // counts names: what is broken beyond repair is left, and a new name taken

	node       int32 // the node's id
	found      int8  // so many kinds of coordinators
	topic      string
	topicID    [16]byte
	doomed     [16]byte // the topic that was made last to be changed
	internal   [16]byte // __consumer_offsets
	classic    classicMember
	consumer   groupMember
	share      groupMember
	shareEpoch int32 // of the share session
	streams    groupMember
	producer   producer
	offsets    string // a group without members
}

// New returns a client of a node, with an id that no other has.
func New(ctx context.Context, address, id string) *Client {
	h := &Client{link: &link{address: address, Limit: within}, ctx: ctx, id: id, node: 1}
	h.topic = h.name("topic")
	return h
}

// name is the client's own name for a thing.
func (h *Client) name(of string) string { return prefix + h.id + "-" + of }

// another is a name that was not there before.
func (h *Client) another(of string) string {
	h.now++
	return fmt.Sprintf("%s-%d", h.name(of), h.now)
}

// prefix begins the names of all that honest clients have.
const prefix = "hostile-"

// Request is one of an API in a version that the node carries out, when all that it needs is there.
func (h *Client) Request(key kmsg.Key, version int16, by Way) (kmsg.Request, error) {
	if err := h.Prepare(); err != nil {
		return nil, err
	}
	r := h.plausible(key)
	r.SetVersion(version)
	if by.make == nil {
		return r, nil
	}
	return r, by.make(h, r)
}

// Prepare sees to what all requests need.
func (h *Client) Prepare() error {
	for ; h.found < coordinators; h.found++ {
		if err := h.find(h.found); err != nil {
			return fmt.Errorf("a coordinator: %w", err)
		}
	}
	if err := h.keepTopic(); err != nil {
		return fmt.Errorf("a topic: %w", err)
	}
	if h.internal == ([16]byte{}) {
		return h.lookInside()
	}
	return nil
}

// Internal is the id of a topic that no client may change.
func (h *Client) Internal() [16]byte { return h.internal }

// Gone is the id of a topic of its own that is deleted, or about to be.
func (h *Client) Gone() [16]byte { return h.doomed }

func (h *Client) lookInside() error {
	r, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	r.Version, t.Topic = 12, kmsg.StringPtr("__consumer_offsets")
	r.Topics = append(r.Topics, t)
	answer, err := h.Ask(r)
	if err != nil {
		return fmt.Errorf("the id of an internal topic: %w", err)
	}
	h.internal = answer.(*kmsg.MetadataResponse).Topics[0].TopicID
	return nil
}

// coordinators are so many kinds, of groups and of transactions: the first who asks for one has its
// topic made.
const coordinators = 2

func (h *Client) find(kind int8) error {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version, r.CoordinatorType, r.CoordinatorKey = 3, kind, h.name("coordinated")
	_, err := h.Ask(r)
	return err
}
