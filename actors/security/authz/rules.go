package authz

import (
	"sync"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Rules decide by ACLs, as Kafka's StandardAuthorizer does: a deny wins, without an allow it is no.
// They are those of one metadata.ACLs, made ready for quick answers, and never change.
type Rules struct {
	acls     *metadata.ACLs
	edition  uint32
	books    map[Principal]*book // of super users too
	everyone *book               // what ACLs say of User:*; nil if there are none
	// named has the resources that any ACL names: nil unless everybody may do everything to others
	named func() *names
}

var _ Authorizer = (*Rules)(nil)

// NewRules makes the rules of a cluster without ACLs. Everybody is no super user: of User:* there,
// Kafka makes one only of who is called so.
func NewRules(s Settings) *Rules {
	r := &Rules{books: make(map[Principal]*book)}
	for _, p := range s.SuperUsers {
		if p != everybody {
			r.books[p] = &book{super: true}
		}
	}
	if s.AllowEveryone {
		r.named = func() *names { return &names{} }
	}
	return r
}

// With returns the rules of other ACLs under the same settings. What did not change is taken over.
func (r *Rules) With(acls *metadata.ACLs) *Rules {
	next := &Rules{acls: acls, edition: editions.Add(1), books: make(map[Principal]*book, len(r.books))}
	for p, b := range r.books {
		if b.super {
			next.books[p] = b
		}
	}
	if acls != nil {
		for principal, list := range acls.ByPrincipal {
			p, _ := ParsePrincipal(principal) // was checked when the ACL was created
			switch b := r.books[p]; {
			case b == nil || !b.super && !b.of(list):
				next.books[p] = newBook(list)
			default:
				next.books[p] = b
			}
		}
	}
	next.everyone = next.books[everybody]
	if r.named != nil {
		next.named = sync.OnceValue(func() *names { return newNames(acls) })
	}
	return next
}

// Edition stands for what a principal may do, which is the same while either number is: All is that
// of everybody's ACLs, Own that of those which count for it.
type Edition struct{ All, Own uint64 }

// Edition returns that of a principal. Where everybody may do everything to what no ACL names,
// every ACL counts.
func (r *Rules) Edition(p Principal) Edition {
	e, own := Edition{All: uint64(r.edition)}, r.books[p]
	switch {
	case own != nil && own.super:
	case r.named != nil:
		e.Own = e.All
	default:
		e.Own = own.number()<<32 | r.everyone.number()
	}
	return e
}

// Allows implements Authorizer.
func (r *Rules) Allows(c Client, o Operation, to Resource) bool {
	own := r.books[c.Principal]
	if own != nil && own.super {
		return true
	}
	mine, all := own.about(to.Kind), r.everyone.about(to.Kind)
	q := inquiry{from: c.Host, asked: setOf(o)}
	q.deniable = (mine.denied|all.denied)&q.asked != 0
	if mine.answer(&q, to.Name); !q.settled() {
		all.answer(&q, to.Name)
	}
	return !q.denied && (q.allowed || r.named != nil && !r.named().has(to))
}

// AllowsAny implements Authorizer by the rules of KIP-679: an allow counts unless a deny covers all
// that it names. It looks at each ACL of the client.
func (r *Rules) AllowsAny(c Client, o Operation, k Kind) bool {
	if r.Allows(c, o, Resource{k, "hardcode"}) { // Kafka's name: any that no ACL has
		return true
	}
	var allows []metadata.ACL
	denies := make(map[pattern]bool)
	for _, b := range []*book{r.books[c.Principal], r.everyone} {
		for _, a := range b.acls() {
			switch {
			case Kind(a.Kind) != k || Operation(a.Operation) != o && Operation(a.Operation) != All || !hostsOf(a.Host).have(c.Host):
			case a.Permission == Allow:
				allows = append(allows, a)
			default:
				denies[pattern{a.Pattern, a.Name}] = true
			}
		}
	}
	if denies[pattern{Literal, Wildcard}] {
		return false
	}
	for _, a := range allows {
		if !covered(a, denies) {
			return true
		}
	}
	return false
}

// pattern is what an ACL names of a kind of resources.
type pattern struct {
	kind int8
	name string
}

// covered reports whether nothing is left of what an ACL allows.
func covered(a metadata.ACL, denies map[pattern]bool) bool {
	if a.Pattern == Literal {
		if a.Name == Wildcard {
			return false
		}
		if denies[pattern{Literal, a.Name}] {
			return true
		}
	}
	for n := range len(a.Name) {
		if denies[pattern{Prefixed, a.Name[:n+1]}] {
			return true
		}
	}
	return false
}
