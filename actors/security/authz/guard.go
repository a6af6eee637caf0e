package authz

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Settings are what a node is told of who may do what besides ACLs, which it must not share with
// clients.
type Settings struct {
	// SuperUsers may do everything (super.users).
	SuperUsers []Principal
	// AllowEveryone lets everybody do everything to resources that no ACL names
	// (allow.everyone.if.no.acl.found).
	AllowEveryone bool
}

// ParsePrincipal reads a principal as ACLs name it: Type:name.
func ParsePrincipal(s string) (Principal, *protocol.Error) {
	kind, name, ok := strings.Cut(s, ":")
	if !ok {
		return Principal{}, protocol.Errorf(kerr.InvalidRequest, "Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", s)
	}
	return Principal{kind, name}, nil
}

// ParseSuperUsers reads principals with semicolons between them: distinguished names have commas.
func ParseSuperUsers(s string) (all []Principal, err *protocol.Error) {
	for part := range strings.SplitSeq(s, ";") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		p, err := ParsePrincipal(part)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// ReadSettings returns what Kafka's settings say; false if there is no authorizer, and everybody
// may do everything.
func ReadSettings(value func(name string) configdef.Value) (s Settings, on bool, err *protocol.Error) {
	if value("authorizer.class.name").Text() == "" {
		return Settings{}, false, nil
	}
	s.AllowEveryone = value("allow.everyone.if.no.acl.found").Bool()
	s.SuperUsers, err = ParseSuperUsers(value("super.users").Text())
	return s, true, err
}

// Guard has the rules of a node as of the newest metadata. Safe for any goroutine.
type Guard struct {
	rules atomic.Pointer[Rules]
	mu    sync.Mutex // held while new rules are made
}

// NewGuard makes a Guard.
func NewGuard(s Settings) *Guard {
	g := new(Guard)
	g.rules.Store(NewRules(s))
	return g
}

// By returns the rules of some ACLs. It makes them if they are others than before, which takes some
// milliseconds at most.
func (g *Guard) By(acls *metadata.ACLs) *Rules {
	if r := g.rules.Load(); r.acls == acls {
		return r
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.rules.Load()
	if r.acls != acls {
		r = r.With(acls)
		g.rules.Store(r)
	}
	return r
}
