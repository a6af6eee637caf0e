package authz

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// operationSet has bit n for the operation n.
type operationSet uint32

const allOperations = ^operationSet(0)

func setOf(o Operation) operationSet { return 1 << uint8(o) }

// impliedOperations maps an allowed operation to the operations that it also allows. Denials imply
// nothing.
var impliedOperations = map[Operation]operationSet{
	Read: 1 << Describe, Write: 1 << Describe, Delete: 1 << Describe, Alter: 1 << Describe,
	AlterConfigs: 1 << DescribeConfigs,
}

// principalACLs holds one principal's ACLs and their lazily built, immutable indexes. A nil value
// has no ACLs.
type principalACLs struct {
	super   bool // super users bypass ACLs
	version uint32
	list    []metadata.ACL
	indexes func() *[numKinds]resourceIndex // by resource type
}

// versionCounter assigns unique versions to principalACLs and Rules.
var versionCounter atomic.Uint32

func newPrincipalACLs(list []metadata.ACL) *principalACLs {
	return &principalACLs{
		version: versionCounter.Add(1),
		list:    list,
		indexes: sync.OnceValue(func() *[numKinds]resourceIndex { return buildIndexes(list) }),
	}
}

// isBuiltFrom reports whether a was built from this same slice, by identity. The metadata image
// never modifies a principal's list, so the same slice means the same ACLs.
func (a *principalACLs) isBuiltFrom(list []metadata.ACL) bool {
	return len(a.list) == len(list) && &a.list[0] == &list[0]
}

// versionOrZero returns a's unique version, or 0 if a is nil.
func (a *principalACLs) versionOrZero() uint64 {
	if a == nil {
		return 0
	}
	return uint64(a.version)
}

func (a *principalACLs) acls() []metadata.ACL {
	if a == nil {
		return nil
	}
	return a.list
}

// indexFor returns the index for a resource type. It never returns nil.
func (a *principalACLs) indexFor(k Kind) *resourceIndex {
	if a == nil || k < 0 || int(k) >= numKinds {
		return &emptyIndex
	}
	return &a.indexes()[k]
}

var emptyIndex resourceIndex

// resourceIndex indexes one principal's ACLs for one resource type.
type resourceIndex struct {
	wildcard grants // applies to every resource name
	literal  map[string]*grants
	prefixed prefixIndex
	denied   operationSet // union of the denials for all names and hosts
}

// grants holds the allowed and denied operations of one resource pattern.
type grants struct {
	allowed, denied operationSet // for all hosts
	byHost          *hostGrants  // additional host-specific entries
}

// hostGrants is a linked list of host-specific permissions.
type hostGrants struct {
	hosts           hostPattern
	allowed, denied operationSet
	next            *hostGrants
}

// accessQuery is an authorization check and its partial result.
type accessQuery struct {
	from      netip.Addr
	requested operationSet
	// deniable is set if an ACL denies the operation on any resource, so that an allow is not
	// final.
	deniable        bool
	allowed, denied bool
}

func (q *accessQuery) isDecided() bool { return q.denied || (q.allowed && !q.deniable) }

// applyGrants merges g into the result.
func (q *accessQuery) applyGrants(g *grants) {
	q.allowed = q.allowed || g.allowed&q.requested != 0
	q.denied = q.denied || g.denied&q.requested != 0

	for entry := g.byHost; entry != nil; entry = entry.next {
		if (entry.allowed|entry.denied)&q.requested != 0 && entry.hosts.contains(q.from) {
			q.allowed = q.allowed || entry.allowed&q.requested != 0
			q.denied = q.denied || entry.denied&q.requested != 0
		}
	}
}

// evaluate applies the grants that match name, cheapest lookup first, until q is decided.
func (i *resourceIndex) evaluate(q *accessQuery, name string) {
	q.applyGrants(&i.wildcard)
	if q.isDecided() {
		return
	}

	if g := i.literal[name]; g != nil {
		q.applyGrants(g)
		if q.isDecided() {
			return
		}
	}

	if g := i.prefixed.longestMatch(name); g != nil {
		q.applyGrants(g)
	}
}

// buildIndexes indexes a sorted ACL list by resource type.
func buildIndexes(list []metadata.ACL) *[numKinds]resourceIndex {
	all := new([numKinds]resourceIndex)
	for _, a := range list {
		if a.Kind < 0 || int(a.Kind) >= numKinds {
			continue // this build never queries an unknown resource type
		}
		index := &all[a.Kind]
		index.denied |= index.grantsOf(a).addACL(a)
	}

	for k := range all {
		all[k].prefixed.finalize()
	}
	return all
}

// grantsOf returns the grants for a's pattern, creating them if necessary. ACLs must be added in
// name order.
func (i *resourceIndex) grantsOf(a metadata.ACL) *grants {
	switch {
	case a.Pattern == Prefixed:
		return i.prefixed.getOrAppend(a.Name)
	case a.Name == Wildcard:
		return &i.wildcard
	case i.literal == nil:
		i.literal = make(map[string]*grants)
	}

	g := i.literal[a.Name]
	if g == nil {
		g = new(grants)
		i.literal[a.Name] = g
	}
	return g
}

// addACL merges a into g and returns the operations that it denies.
func (g *grants) addACL(a metadata.ACL) (denied operationSet) {
	ops := setOf(Operation(a.Operation))
	if Operation(a.Operation) == All {
		ops = allOperations
	}

	var allowed operationSet
	if a.Permission == Allow {
		allowed = ops | impliedOperations[Operation(a.Operation)]
	} else {
		denied = ops
	}

	if h := parseHostPattern(a.Host); h.wildcard {
		g.allowed |= allowed
		g.denied |= denied
	} else {
		// Prepending leaves the existing list intact, which a prefix entry shares with its parent.
		g.byHost = &hostGrants{hosts: h, allowed: allowed, denied: denied, next: g.byHost}
	}
	return denied
}
