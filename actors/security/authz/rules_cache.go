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

// Settings holds a node's authorizer configuration other than ACLs. It must not be exposed to
// clients.
type Settings struct {
	// SuperUsers bypass all ACLs (super.users).
	SuperUsers []Principal
	// AllowEveryone permits all access to resources without a matching ACL
	// (allow.everyone.if.no.acl.found).
	AllowEveryone bool
}

// ParsePrincipal parses a principal of the form Type:name.
func ParsePrincipal(s string) (Principal, *protocol.Error) {
	kind, name, ok := strings.Cut(s, ":")
	if !ok {
		return Principal{},
			protocol.Errorf(kerr.InvalidRequest,
				"Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)",
				s)
	}
	return Principal{Type: kind, Name: name}, nil
}

// ParseSuperUsers parses a list of principals. The separator is a semicolon because distinguished
// names contain commas.
func ParseSuperUsers(s string) (all []Principal, err *protocol.Error) {
	for part := range strings.SplitSeq(s, ";") {
		part = strings.TrimSpace(part)
		if part == "" {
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

// ReadSettings reads the authorizer settings. If enabled is false, no authorizer is configured and
// all access is allowed.
func ReadSettings(value func(name string) configdef.Value) (s Settings, enabled bool, err *protocol.Error) {
	if value(configdef.AuthorizerClass).Text() == "" {
		return Settings{}, false, nil
	}

	s.AllowEveryone = value(configdef.AllowEveryone).Bool()
	s.SuperUsers, err = ParseSuperUsers(value(configdef.SuperUsers).Text())
	return s, true, err
}

// RulesCache caches the Rules for the latest ACLs. It is safe for concurrent use.
type RulesCache struct {
	rules atomic.Pointer[Rules]
	mu    sync.Mutex // held while rebuilding the rules
}

// NewRulesCache returns a cache that initially has no ACLs.
func NewRulesCache(s Settings) *RulesCache {
	g := new(RulesCache)
	g.rules.Store(NewRules(s))
	return g
}

// RulesFor returns the Rules for acls. It rebuilds them if the ACLs changed, which takes at most a
// few milliseconds.
func (c *RulesCache) RulesFor(acls *metadata.ACLs) *Rules {
	if r := c.rules.Load(); r.acls == acls {
		return r
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	// Another caller may have rebuilt the rules while this one waited for the mutex.
	r := c.rules.Load()
	if r.acls != acls {
		r = r.WithACLs(acls)
		c.rules.Store(r)
	}
	return r
}
