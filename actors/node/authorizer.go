package node

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// aclGuard selects the rules that the node enforces. It is safe for concurrent use.
type aclGuard struct {
	nodeCtx *nodectx.Node
	own     *authz.RulesCache            // nil if the node's configuration has no authorizer
	adopted atomic.Pointer[adoptedRules] // nil until the node has adopted an authorizer
}

// adoptedRules caches the rules for one state of nodectx.Node.AdoptedAuthorizer.
type adoptedRules struct {
	superUsers, allowEveryone string
	cache                     *authz.RulesCache
}

func newACLGuard(nodeCtx *nodectx.Node) (*aclGuard, error) {
	settings, enabled, err := authz.ReadSettings(nodeCtx.Setting)
	if err != nil {
		return nil, err
	}

	g := &aclGuard{nodeCtx: nodeCtx}
	if enabled {
		g.own = authz.NewRulesCache(settings)
	}
	return g, nil
}

// rules returns the rules for the latest metadata, or nil if authorization is disabled.
func (g *aclGuard) rules() *authz.Rules {
	if g.own != nil {
		return g.own.RulesFor(g.nodeCtx.Image().ACLs)
	}

	values := g.nodeCtx.AdoptedAuthorizer()
	if values == nil {
		return nil
	}

	superUsers := values[configdef.SuperUsers].Text()
	allowEveryone := values[configdef.AllowEveryone].Text()
	current := g.adopted.Load()
	if current == nil || current.superUsers != superUsers || current.allowEveryone != allowEveryone {
		// Each node has validated its own values. After an error, there would be no super users.
		settings, _, _ := authz.ReadSettings(func(name string) configdef.Value { return values[name] })
		current = &adoptedRules{
			superUsers: superUsers, allowEveryone: allowEveryone, cache: authz.NewRulesCache(settings),
		}
		g.adopted.Store(current)
	}
	return current.cache.RulesFor(g.nodeCtx.Image().ACLs)
}

// Authorizer implements handler.ClientServices.
func (svc *services) Authorizer() authz.Authorizer {
	if rules := svc.guard.rules(); rules != nil {
		return rules
	}
	return authz.AllowAll{}
}

// isSuperUser reports whether the node enforces ACLs and p is one of its super users.
func (svc *services) isSuperUser(p authz.Principal) bool {
	rules := svc.guard.rules()
	return rules != nil && rules.IsSuperUser(p)
}
