package validreq

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Client owns the resources that valid requests need: a topic, group members, a session and a
// transaction. It recreates resources that fuzzing invalidates, so that only a mutation can cause a
// rejection. It is not safe for concurrent use.
type Client struct {
	*connection
	ctx     context.Context
	id      string // included in all resource names
	nameSeq int    // suffix counter for the names of replacement resources

	node              int32 // the node's id
	coordinatorsFound int8  // number of coordinator types located so far
	topic             string
	topicID           [16]byte
	scratchTopicID    [16]byte // most recent topic from createScratchTopic
	internalTopicID   [16]byte // __consumer_offsets
	classic           classicMember
	consumer          groupMember
	share             groupMember
	shareEpoch        int32 // share session epoch
	streams           groupMember
	producer          producer
	offsetsGroup      string // a group without members
}

// New returns a client for the node at address. id must be unique among clients.
func New(ctx context.Context, address, id string) *Client {
	h := &Client{connection: &connection{address: address, Timeout: requestTimeout}, ctx: ctx, id: id, node: 1}
	h.topic = h.resourceName("topic")
	return h
}

// resourceName returns this client's name for a kind of resource.
func (c *Client) resourceName(kind string) string { return namePrefix + c.id + "-" + kind }

// uniqueName returns a previously unused resource name.
func (c *Client) uniqueName(kind string) string {
	c.nameSeq++
	return fmt.Sprintf("%s-%d", c.resourceName(kind), c.nameSeq)
}

// namePrefix starts the name of every resource that a Client owns.
const namePrefix = "hostile-"

// BuildRequest creates the required broker state and returns a valid request for the given API
// version and variant.
func (c *Client) BuildRequest(key kmsg.Key, version int16, variant Variant) (kmsg.Request, error) {
	if err := c.Prepare(); err != nil {
		return nil, err
	}

	r := c.defaultRequest(key)
	r.SetVersion(version)
	if variant.prepare == nil {
		return r, nil
	}
	return r, variant.prepare(c, r)
}

// Prepare ensures that the coordinators and the client's topic exist.
func (c *Client) Prepare() error {
	for ; c.coordinatorsFound < coordinatorTypes; c.coordinatorsFound++ {
		if err := c.findCoordinator(c.coordinatorsFound); err != nil {
			return fmt.Errorf("find coordinator: %w", err)
		}
	}

	if err := c.ensureTopic(); err != nil {
		return fmt.Errorf("prepare topic: %w", err)
	}

	if c.internalTopicID == ([16]byte{}) {
		return c.loadInternalTopicID()
	}
	return nil
}

// InternalTopicID returns the ID of __consumer_offsets, which clients must not modify.
func (c *Client) InternalTopicID() [16]byte { return c.internalTopicID }

// DeletedTopicID returns the ID of the latest scratch topic, which is deleted or about to be.
func (c *Client) DeletedTopicID() [16]byte { return c.scratchTopicID }

func (c *Client) loadInternalTopicID() error {
	r := kmsg.NewPtrMetadataRequest()
	t := kmsg.NewMetadataRequestTopic()
	r.Version = 12
	t.Topic = kmsg.StringPtr("__consumer_offsets")
	r.Topics = append(r.Topics, t)

	resp, err := c.Do(r)
	if err != nil {
		return fmt.Errorf("look up internal topic ID: %w", err)
	}
	c.internalTopicID = resp.(*kmsg.MetadataResponse).Topics[0].TopicID
	return nil
}

// coordinatorTypes counts the group and transaction coordinator types. The first lookup of each
// creates its internal topic.
const coordinatorTypes = 2

func (c *Client) findCoordinator(kind int8) error {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version = 3
	r.CoordinatorType = kind
	r.CoordinatorKey = c.resourceName("coordinated")
	_, err := c.Do(r)
	return err
}
