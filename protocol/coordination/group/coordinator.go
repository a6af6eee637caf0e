package group

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
)

// Config holds the settings for offsets and each group type.
type Config struct {
	Offsets  offsets.Config
	Classic  classic.Config
	Consumer consumer.Config
	Share    share.Config
	Streams  streams.Config
}

// Coordinator manages the groups of one __consumer_offsets partition and implements
// coordination.StateMachine. Protocol-specific requests are handled by the field for that group
// type.
type Coordinator struct {
	*offsets.Manager
	Classic  *classic.Service
	Consumer *consumer.Service
	Share    *share.Service
	Streams  *streams.Service
}

// New returns an empty coordinator. newID generates the random part of member IDs.
func New(config Config, newID func() string) *Coordinator {
	c := &Coordinator{}
	c.Manager = offsets.New(config.Offsets, groupTypes{c})
	c.Classic = classic.New(c.Manager, config.Classic, newID)
	c.Consumer = consumer.New(c.Manager, c.Classic, config.Consumer, newID)
	c.Share = share.New(c.Manager, config.Share)
	c.Streams = streams.New(c.Manager, config.Streams)
	return c
}

// ApplyRetention implements coordination.StateMachine. It requires current topic metadata.
func (c *Coordinator) ApplyRetention(now int64) (more bool) {
	more = c.Manager.ApplyRetention(now)
	c.Share.PruneDeletedTopics()
	return more
}

// groupTypes implements offsets.GroupTypes.
type groupTypes struct{ c *Coordinator }

// ResetMembership implements offsets.GroupTypes.
func (t groupTypes) ResetMembership(g *offsets.Group, now int64) { t.c.Classic.ResetMembership(g, now) }

// Decode implements offsets.GroupTypes.
func (t groupTypes) Decode(r coordination.Record) (coordination.Change, error) {
	for _, decode := range []func(coordination.Record) (coordination.Change, error){
		t.c.Classic.Decode, t.c.Consumer.Decode, t.c.Share.Decode, t.c.Streams.Decode,
	} {
		if change, err := decode(r); change != nil || err != nil {
			return change, err
		}
	}
	return nil, nil
}
