package member

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// MaxRead is how many topics the members of a group read, each member's counted. All of them are
// gone through when one member changes what it reads, and nobody else is answered meanwhile by the
// coordinator of that partition.
const MaxRead = 200_000

// TooMuch tells why a group whose first member is new, or says something new, would read too much;
// was is what that member said before. Who reads less than before may go on: topics that regular
// expressions find come without being asked for.
func TooMuch(all []*Subscriber, was *Subscriber, known map[string]*Matches) *protocol.Error {
	after := TopicsRead(all, known)
	if after <= MaxRead || after <= TopicsRead(append([]*Subscriber{was}, all[1:]...), known) {
		return nil
	}
	return protocol.Errorf(kerr.GroupMaxSizeReached, "The members of a group name at most %d topics, all members' together; a regular expression that they "+
		"have in common counts once.", MaxRead)
}

// Everybody returns what all members of a group say of themselves, the first one what it says now.
func Everybody[M interface{ Self() *Subscriber }](first string, said *Subscriber, members map[string]M) []*Subscriber {
	all := []*Subscriber{said}
	for id, other := range members {
		if id != first {
			all = append(all, other.Self())
		}
	}
	return all
}

// Self is what a member says of itself; kinds embed it in theirs.
func (v *Subscriber) Self() *Subscriber { return v }

// TopicsRead is how much there is to go through. Members that have a regular expression in common,
// and name no topics beside it, are gone through as one.
func TopicsRead(all []*Subscriber, known map[string]*Matches) (n int) {
	once := make(map[string]bool)
	for _, s := range all {
		n += len(s.Topics)
		if s.Regex == nil || known[*s.Regex] == nil || len(s.Topics) == 0 && once[*s.Regex] {
			continue
		}
		once[*s.Regex] = once[*s.Regex] || len(s.Topics) == 0
		n += len(known[*s.Regex].Topics)
	}
	return n
}

// Reads returns the names of the topics that a member reads, whether they are there or not.
func (v *Subscriber) Reads(known map[string]*Matches) []string {
	switch {
	case v.Regex == nil || known[*v.Regex] == nil:
		return v.Topics
	case len(v.Topics) == 0:
		return known[*v.Regex].Topics
	}
	all := slices.Concat(v.Topics, known[*v.Regex].Topics)
	slices.Sort(all)
	return slices.Compact(all)
}

// Fits reports whether there is memory for what a group takes more when its first member is new or
// says something new: that itself, and the partitions that members are then given. was is what it
// said before, nil if it is new. needs is as HashOf returns it. Partitions that a topic gets later
// are given without asking: who reads it goes on.
func Fits(g *offsets.Group, all []*Subscriber, was *Subscriber, known map[string]*Matches, topics offsets.TopicLookup, needs int64) bool {
	more, before := all[0].Size(), all[1:]
	if was != nil {
		more -= max(was.Size(), Slightly)
		before = append([]*Subscriber{was}, before...)
	}
	if g.HasCapacity(more + needs) {
		return true
	}
	_, _, had := HashOf(before, known, topics)
	return g.HasCapacity(more + needs - had)
}

// partitionsBytes is about what a topic takes at most whose partitions are given to members: as
// targets, as what members have, and as what has an owner, or where a share group began.
func partitionsBytes(partitions, members int) int64 {
	return int64(3 * (8*partitions + 64*min(partitions, members)))
}

// EachRead calls for the names of the topics that members read; for some it does so again.
func EachRead(all []*Subscriber, known map[string]*Matches, call func(name string)) {
	looked := make(map[string]bool)
	for _, s := range all {
		for _, name := range s.Topics {
			call(name)
		}
		if s.Regex == nil || looked[*s.Regex] || known[*s.Regex] == nil {
			continue
		}
		looked[*s.Regex] = true
		for _, name := range known[*s.Regex].Topics {
			call(name)
		}
	}
}

// HashOf stands for the topics that somebody reads, as they are: another one of the same name, or
// more partitions, make another hash. It is 0 if none is there. needs is about what they take in
// memory when they are given to members.
func HashOf(all []*Subscriber, known map[string]*Matches, topics offsets.TopicLookup) (hash int64, ids map[string][16]byte, needs int64) {
	ids = make(map[string][16]byte)
	EachRead(all, known, func(name string) {
		if _, seen := ids[name]; seen {
			return
		}
		if id, n := topics(name); n > 0 {
			ids[name] = id
		}
	})
	if len(ids) == 0 {
		return 0, ids, 0
	}
	h := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		id, n := topics(name)
		needs += partitionsBytes(n, len(all))
		h.Write(id[:])
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
	return int64(h.Sum64()), ids, needs
}
