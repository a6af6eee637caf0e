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
}

func (t *tenantConns) add(c *conn) {
	if t.byTenant == nil {
		t.byTenant = make(map[fairshare.ID]*list.List)
	}
	if t.byTenant[c.tenant.ID] == nil {
		t.byTenant[c.tenant.ID] = list.New()
	}
	c.tenantElement = t.byTenant[c.tenant.ID].PushBack(c)
	t.usage.Add(c.tenant, 1)
}

func (t *tenantConns) remove(c *conn) {
	conns := t.byTenant[c.tenant.ID]
	if conns.Remove(c.tenantElement); conns.Len() == 0 {
		delete(t.byTenant, c.tenant.ID)
	}
	t.usage.Add(c.tenant, -1)
}

// tenantIndexOf returns the index for c's authentication state. The caller must hold s.mu.
func (s *Server) tenantIndexOf(c *conn) *tenantConns {
	if c.authenticated {
		return &s.connsByPrincipal
	}
	return &s.connsBySource
}

// resolveTenant sets the connection's tenant to its principal, or to its source address before
// authentication.
func (c *conn) resolveTenant() {
	from, isAdmin := c.state.From, c.server.options.IsAdmin
	if c.authenticated = c.state.Session.IsAuthenticated(); !c.authenticated {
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
	s.connsBySource.remove(c)
	c.resolveTenant()
	s.connsByPrincipal.add(c)
}

// victimForLogin returns an active connection to close so that c can authenticate on a full server, or
// nil. The principal of c is not known yet, so rejecting it could lock out an administrator. The victim
// is the newest connection of the largest principal or, if many logins are in progress, of the source
// address with the most logins. The caller must hold s.mu.
func (s *Server) victimForLogin(c *conn) *conn {
	if c.authenticated {
		return nil
	}
	index := &s.connsByPrincipal
	if s.connsBySource.usage.Total()*loginSlotsDivisor >= int64(len(s.conns)) {
		index = &s.connsBySource
	}
	victim := index.usage.Victim(c.tenant, 1)
	if victim == c.tenant.ID {
		return nil
	}
	return index.byTenant[victim].Back().Value.(*conn)
}
