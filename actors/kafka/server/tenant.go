package server

import (
	"container/list"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// loginSlotsDivisor limits unauthenticated connections to displacing 1/loginSlotsDivisor of all connections.
const loginSlotsDivisor = 16

// tenantConns indexes connections by tenant. It is guarded by Server.mu.
type tenantConns struct {
	usage    fairshare.Usage
	byTenant map[fairshare.ID]*list.List // of *conn, oldest first
	elements map[*conn]*list.Element
}

func (t *tenantConns) add(c *conn) {
	if t.byTenant == nil {
		t.byTenant = make(map[fairshare.ID]*list.List)
		t.elements = make(map[*conn]*list.Element)
	}
	if t.byTenant[c.tenant.ID] == nil {
		t.byTenant[c.tenant.ID] = list.New()
	}

	t.elements[c] = t.byTenant[c.tenant.ID].PushBack(c)
	t.usage.Add(c.tenant, 1)
}

func (t *tenantConns) remove(c *conn) {
	conns := t.byTenant[c.tenant.ID]
	conns.Remove(t.elements[c])
	if conns.Len() == 0 {
		delete(t.byTenant, c.tenant.ID)
	}

	delete(t.elements, c)
	t.usage.Add(c.tenant, -1)
}

// tenantIndexOf returns the index for c's authentication state.
func (p *connPool) tenantIndexOf(c *conn) *tenantConns {
	if c.authenticated {
		return &p.connsByPrincipal
	}
	return &p.connsBySource
}

// resolveTenant sets the connection's tenant to its principal, or to its source address before
// authentication.
func (c *conn) resolveTenant() {
	from := c.state.From
	isAdmin := c.server.options.IsAdmin
	c.authenticated = c.state.Session.IsAuthenticated()
	if !c.authenticated {
		c.tenant = fairshare.Tenant{ID: fairshare.IDOf(preauth.SourcePrefix(from.Host).String())}
		return
	}

	c.tenant = fairshare.Tenant{Admin: isAdmin != nil && isAdmin(from.Principal)}
	if from.Principal != authz.Anonymous {
		c.tenant.ID = fairshare.IDOf(from.Principal.String())
	}
}

// assignToPrincipal charges a newly authenticated connection to its principal. Reauthentication cannot
// change the principal.
func (s *Server) assignToPrincipal(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if _, open := s.conns[c]; !open { // buffered requests can still be dispatched
		c.resolveTenant()
		return
	}

	// The pools index connections by tenant, so c must leave them before its tenant changes.
	s.remove(c)
	s.poolOf(c).remove(c)
	c.resolveTenant()
	s.add(c)
	s.poolOf(c).add(c)
}

// victimForLogin returns an active connection to close so that c can authenticate in a full pool,
// or nil. The principal of c is not known yet, so rejecting it could lock out an administrator. The
// victim is the newest connection of the largest principal or, if many logins are in progress, of
// the source address with the most logins.
func (p *connPool) victimForLogin(c *conn) *conn {
	if c.authenticated {
		return nil
	}

	index := &p.connsByPrincipal
	manyLogins := p.connsBySource.usage.Total()*loginSlotsDivisor >= int64(len(p.conns))
	if manyLogins {
		index = &p.connsBySource
	}

	victim := index.usage.Victim(c.tenant, 1)
	if victim == c.tenant.ID {
		return nil
	}
	return index.byTenant[victim].Back().Value.(*conn)
}
