package authz

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// operationSet has bit n for the operation n.
type operationSet uint32

const everyOperation = ^operationSet(0)

func setOf(o Operation) operationSet { return 1 << uint8(o) }

// implied are the operations that an allowed one allows as well. What is denied implies nothing.
var implied = map[Operation]operationSet{
	Read: 1 << Describe, Write: 1 << Describe, Delete: 1 << Describe, Alter: 1 << Describe,
	AlterConfigs: 1 << DescribeConfigs,
}

// book is what ACLs say of one principal. It is made ready when it is first asked, and then does
// not change. A nil book says nothing.
type book struct {
	super   bool // it may do everything, whatever ACLs say
	edition uint32
	list    []metadata.ACL
	shelves func() *[kinds]shelf // by kind of resources
}

// editions counts the books and the rules that were made.
var editions atomic.Uint32

func newBook(list []metadata.ACL) *book {
	return &book{edition: editions.Add(1), list: list, shelves: sync.OnceValue(func() *[kinds]shelf { return shelve(list) })}
}

// of reports whether the book was made of this very list.
func (b *book) of(list []metadata.ACL) bool {
	return len(b.list) == len(list) && &b.list[0] == &list[0]
}

// number is another one for every book; 0 for none.
func (b *book) number() uint64 {
	if b == nil {
		return 0
	}
	return uint64(b.edition)
}

func (b *book) acls() []metadata.ACL {
	if b == nil {
		return nil
	}
	return b.list
}

// about returns what the book says of a kind of resources.
func (b *book) about(k Kind) *shelf {
	if b == nil || k < 0 || int(k) >= kinds {
		return &bare
	}
	return &b.shelves()[k]
}

var bare shelf

// shelf is what a book says of a kind of resources.
type shelf struct {
	every    grants // of all of them
	literal  map[string]*grants
	prefixed patterns
	denied   operationSet // to anything, from anywhere
}

// grants are what may be done to what a pattern names.
type grants struct {
	allowed, denied operationSet // from anywhere
	some            *fromSome    // more, from some hosts
}

// fromSome is a list of what may be done from some hosts.
type fromSome struct {
	hosts           hosts
	allowed, denied operationSet
	next            *fromSome
}

// inquiry is whether a client may do something, as far as it has been answered.
type inquiry struct {
	from  netip.Addr
	asked operationSet
	// an ACL denies it to the client, maybe of another name: so an allow is not the last word
	deniable        bool
	allowed, denied bool
}

func (q *inquiry) settled() bool { return q.denied || q.allowed && !q.deniable }

// hear takes what is granted into account.
func (q *inquiry) hear(g *grants) {
	q.allowed = q.allowed || g.allowed&q.asked != 0
	q.denied = q.denied || g.denied&q.asked != 0
	for s := g.some; s != nil; s = s.next {
		if (s.allowed|s.denied)&q.asked != 0 && s.hosts.have(q.from) {
			q.allowed = q.allowed || s.allowed&q.asked != 0
			q.denied = q.denied || s.denied&q.asked != 0
		}
	}
}

// answer has the shelf answer of a resource, as far as that matters: what is quick to find first.
func (s *shelf) answer(q *inquiry, name string) {
	if q.hear(&s.every); q.settled() {
		return
	}
	if g := s.literal[name]; g != nil {
		if q.hear(g); q.settled() {
			return
		}
	}
	if g := s.prefixed.longest(name); g != nil {
		q.hear(g)
	}
}

// shelve makes the shelves of ACLs, which are in order.
func shelve(list []metadata.ACL) *[kinds]shelf {
	all := new([kinds]shelf)
	for _, a := range list {
		if a.Kind < 0 || int(a.Kind) >= kinds {
			continue // of a kind that this build does not know, and nobody asks for
		}
		s := &all[a.Kind]
		s.denied |= s.grantsOf(a).take(a)
	}
	for k := range all {
		all[k].prefixed.done()
	}
	return all
}

// grantsOf returns the grants for what an ACL names. ACLs come in order of name.
func (s *shelf) grantsOf(a metadata.ACL) *grants {
	switch {
	case a.Pattern == Prefixed:
		return s.prefixed.last(a.Name)
	case a.Name == Wildcard:
		return &s.every
	case s.literal == nil:
		s.literal = make(map[string]*grants)
	}
	g := s.literal[a.Name]
	if g == nil {
		g = new(grants)
		s.literal[a.Name] = g
	}
	return g
}

// take adds an ACL, and returns what it denies.
func (g *grants) take(a metadata.ACL) (denied operationSet) {
	var allowed operationSet
	does := setOf(Operation(a.Operation))
	if Operation(a.Operation) == All {
		does = everyOperation
	}
	if a.Permission == Allow {
		allowed = does | implied[Operation(a.Operation)]
	} else {
		denied = does
	}
	if h := hostsOf(a.Host); h.every {
		g.allowed |= allowed
		g.denied |= denied
	} else {
		g.some = &fromSome{h, allowed, denied, g.some}
	}
	return denied
}
