package member

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Charged is a group that pays for what it knows of its members, who say in heartbeats how they
// are. Kinds of such groups embed it.
type Charged struct {
	*offsets.Group
	taken int64
	stuck uint64 // the topics from which something follows that the log did not take
}

// Settle charges for so many bytes more, or less.
func (g *Charged) Settle(bytes int64) {
	g.taken += bytes
	g.Charge(bytes)
}

// Note writes records, if there are any. They follow from the topics as they are, as
// Surroundings.Version, and from what a member says if that is new.
func (g *Charged) Note(topics uint64, says bool, records []coordination.Record) *protocol.Error {
	if len(records) > 0 {
		if err := g.Write(records); err != nil {
			if !says && !g.Writable() {
				g.stuck = topics
			}
			return &protocol.Error{Kafka: err}
		}
	}
	g.stuck = 0
	return nil
}

// Stuck tells why who says nothing new cannot go on: something follows from these topics which the
// log did not take, and does not yet. To find out again what that is takes long, and every
// heartbeat asks.
func (g *Charged) Stuck(topics uint64, says bool) *protocol.Error {
	if says || g.stuck != topics || g.Writable() {
		return nil
	}
	return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
}

// MemoryBytes implements offsets.Kind.
func (g *Charged) MemoryBytes() int64 { return g.taken }

// Abandon implements offsets.Kind: nobody waits for the answer to a heartbeat.
func (g *Charged) Abandon(*kerr.Error) {}

// Key is the key of a record of the group: of which member or expression, if each has one.
func (g *Charged) Key(t *Type, of string) Key { return Key{Type: t, Group: g.ID, Of: of} }

// Gone are the records that say that there is nothing any more of some types, for one of their
// keys.
func (g *Charged) Gone(of string, types ...*Type) (records []coordination.Record) {
	for _, t := range types {
		records = append(records, g.Key(t, of).Is(nil))
	}
	return records
}
