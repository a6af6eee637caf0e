package group

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
)

// Config bounds groups.
type Config struct {
	Offsets  offsets.Config
	Classic  classic.Config
	Consumer consumer.Config
	Share    share.Config
	Streams  streams.Config
}

// Coordinator coordinates the groups of one partition; it is a coordination.Core. What a client
// asks of one kind of group it asks of that kind.
type Coordinator struct {
	*offsets.Manager
	Classic  *classic.Groups
	Consumer *consumer.Groups
	Share    *share.Groups
	Streams  *streams.Groups
}

// New makes a coordinator that knows no groups. newID makes the random part of a member's id.
func New(config Config, newID func() string) *Coordinator {
	c := &Coordinator{}
	c.Manager = offsets.New(config.Offsets, kinds{c})
	c.Classic = classic.New(c.Manager, config.Classic, newID)
	c.Consumer = consumer.New(c.Manager, c.Classic, config.Consumer, newID)
	c.Share = share.New(c.Manager, config.Share)
	c.Streams = streams.New(c.Manager, config.Streams)
	return c
}

// kinds implements offsets.Kinds.
type kinds struct{ c *Coordinator }

// ResetMembership implements offsets.Kinds.
func (k kinds) ResetMembership(g *offsets.Group, now int64) { k.c.Classic.ResetMembership(g, now) }

// Decode implements offsets.Kinds.
func (k kinds) Decode(r coordination.Record) (coordination.Change, error) {
	for _, decode := range []func(coordination.Record) (coordination.Change, error){
		k.c.Classic.Decode, k.c.Consumer.Decode, k.c.Share.Decode, k.c.Streams.Decode,
	} {
		if change, err := decode(r); change != nil || err != nil {
			return change, err
		}
	}
	return nil, nil
}
