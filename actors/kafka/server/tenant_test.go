package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testTenants exhaust a pool in this order.
var testTenants = []fairshare.Tenant{{ID: 1}, {ID: 2}, {ID: 3, Admin: true}}

// startTenantServer starts a SASL server whose fetches wait until the connection closes. It returns a function
// that connects as mallory, alice or admin.
func startTenantServer(t *testing.T, o Options) (*Server, func(user string) client) {
	o.IsAdmin = func(p authz.Principal) bool { return p.Name == "admin" }
	o.Security = newSecurity(t, "SASL_PLAINTEXT", map[string]string{
		"sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
			`user_mallory="secret" user_alice="secret" user_admin="secret";`,
	})
	s, address, _ := startServer(t, o, func(r *Request, p *Pending) {
		if r.Tenant.Admin != o.IsAdmin(r.From.Principal) {
			t.Errorf("%v has tenant %+v", r.From.Principal, r.Tenant)
		}
		waitInFetch(r, p)
	})
	return s, func(user string) client {
		c, token := dial(t, address), "\x00"+user+"\x00secret"
		c.send(encode(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 0, 1))
		c.receive()
		c.send(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
		if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
			t.Fatal(err)
		}
		c.roundTripApiVersions()
		return c
	}
}

// waitInFetch blocks fetches until the connection closes, and responds to other requests immediately.
func waitInFetch(r *Request, p *Pending) {
	if r.Body.Key() != kmsg.Fetch.Int16() {
		handleSASLHandshake(r, p)
		return
	}
	go func() {
		<-r.Connection.Closed
		echo(r, p)
	}()
}

// exhaustRequestMemory sends a fetch that exceeds the request budget, and another that pauses the
// reader of c.
func exhaustRequestMemory(s *Server, c client) {
	fetch := encode(&kmsg.FetchRequest{Rack: strings.Repeat("r", int(s.budget.limit))}, 11, 1)
	c.send(bytes.Repeat(fetch, 2))
}

func TestTenantIsolationRequestMemory(t *testing.T) {
	s, connect := startTenantServer(t, Options{InFlightBytes: 2 << 10, SlowCheckInterval: time.Hour})
	exhaustRequestMemory(s, connect("mallory"))
	polltest.Until(t, "request memory exhausted", func() bool { return s.budget.inUse() > s.budget.limit })
	for _, user := range []string{"alice", "admin"} {
		c := connect(user)
		c.send(encode(&kmsg.ProduceRequest{Acks: -1}, 7, 1))
		c.receive()
	}
}

func TestDisconnectReleasesExhaustedRequestMemory(t *testing.T) {
	s, address, _ := startServer(t, Options{InFlightBytes: 1 << 9}, waitUntilDue)
	c := dial(t, address)
	exhaustRequestMemory(s, c)
	c.Close()
	polltest.Until(t, "connection and memory released", func() bool {
		return s.metrics.accepted.Load() == 1 && s.Connections() == 0 && s.budget.inUse() == 0
	})
}

// One tenant's stalled, oversized request neither blocks another tenant's large request nor causes a slow
// sender of another tenant to be closed.
func TestTenantIsolationOversizedRequest(t *testing.T) {
	b := &requestBudget{limit: 1000, slowCheckInterval: time.Second}
	for i, size := range []int{5000, 400} {
		g := &requestGrant{budget: b, tenant: testTenants[i], size: size}
		if g.tryAcquire(10) != nil || g.tryAcquire(int64(size-10)) != nil {
			t.Fatalf("request of %d bytes is blocked", size)
		}
	}
	slow := &requestGrant{budget: b, tenant: testTenants[2], onTooSlow: func() { t.Error("small tenant was closed") }}
	if b.beginReceive(slow); slow.tryAcquire(50) != nil {
		t.Error("administrator is blocked")
	}
	for i := range int64(3) {
		b.closeSlow(time.Unix(i, 0))
	}
}

func TestTenantIsolationResponseMemory(t *testing.T) {
	b := &responseBudget{limit: 64 << 20}
	for _, tenant := range testTenants {
		newGrant := func() *responseGrant {
			return &responseGrant{budget: b, tenant: tenant, pacer: &responsePacer{}}
		}
		if !newGrant().grow(256 << 10) {
			t.Errorf("tenant %v cannot build a large response", tenant)
		}
		for granted := 1; granted > 0; {
			granted, _ = newGrant().reserve(1 << 20)
		}
		if n := b.usage.Used(tenant); n < b.limit/20 {
			t.Errorf("tenant %v reserved %d bytes, want at least %d", tenant, n, b.limit/20)
		}
	}
}

func TestTenantIsolationConnections(t *testing.T) {
	const limit = 8
	checkConnectionIsolation(t, limit, Options{MaxConnections: limit})
	checkConnectionIsolation(t, limit, Options{
		ListenerLimits: func(string) ListenerLimits { return ListenerLimits{limit, unlimited, unlimited} },
	})
}

func checkConnectionIsolation(t *testing.T, limit int, o Options) {
	o.MinIdleTime = time.Hour
	s, connect := startTenantServer(t, o)
	for range limit {
		connect("mallory")
	}
	others := []client{connect("alice"), connect("admin")}
	for range limit {
		connect("mallory")
	}
	// Unauthenticated clients from one address displace only one connection.
	evicted := s.Stats().Evicted
	dial(t, s.Addresses()[0].String()).roundTripApiVersions()
	dial(t, s.Addresses()[0].String()).awaitClose()
	if n := s.Stats().Evicted - evicted; n != 1 || s.Connections() != limit {
		t.Errorf("got %d evictions and %d connections, want 1 and %d", n, s.Connections(), limit)
	}
	for _, c := range others {
		c.roundTripApiVersions()
	}
}

// A Produce request retains its memory until it commits, so the tenant's limit bounds its pending writes. Disk
// backpressure delays all producers, but not administration, and the largest tenant resumes last.
func TestTenantIsolationPendingWrites(t *testing.T) {
	backlogged := false
	b := &requestBudget{limit: 6400, diskBacklogged: func() bool { return backlogged }}
	admit := func(tenant fairshare.Tenant, small bool) bool {
		return (&requestGrant{budget: b, tenant: tenant, size: 100, small: small}).tryAcquire(100) == nil
	}
	for admit(testTenants[0], false) {
		backlogged = b.inUse() >= b.limit
	}
	for _, tenant := range testTenants[1:] {
		if admit(tenant, false) || !admit(tenant, true) {
			t.Errorf("tenant %v: backpressure must delay only records and large requests", tenant)
		}
	}
	backlogged = false
	for i, tenant := range testTenants {
		if got := admit(tenant, false); got != (i > 0) {
			t.Errorf("tenant %v: write admitted = %t after backpressure ended", tenant, got)
		}
	}
}

func TestTenantIsolationPreauthMemory(t *testing.T) {
	s, connect := startTenantServer(t, Options{SlowCheckInterval: time.Hour})
	source := fairshare.Tenant{ID: fairshare.IDOf("192.0.2.1/32")}
	for size := s.preauthBudget.limit; size > 0; {
		if g := (&requestGrant{budget: s.preauthBudget, tenant: source, small: true}); g.tryAcquire(size) == nil {
			t.Cleanup(g.release)
		} else {
			size /= 2
		}
	}
	connect("alice")
	connect("admin")
}
