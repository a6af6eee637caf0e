package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/panics"
)

// SASLListener describes a Kafka listener that accepts password authentication.
type SASLListener struct {
	Brokers    []string // host:port
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
	Mechanisms func(user string) []string // enabled SASL mechanisms, in order of preference
	// CredentialsVersion changes with a user's credentials. A cached session must then be replaced,
	// because its password may now be valid only for another mechanism.
	CredentialsVersion func(user string) string
}

// AcceptsPasswords reports whether l enables a mechanism that the console can use.
func (l *SASLListener) AcceptsPasswords() bool {
	return slices.ContainsFunc(l.Mechanisms(""),
		func(name string) bool { return newSASLMechanism(name, "", "") != nil })
}

// userClient is a Kafka client that acts on behalf of a console user.
type userClient struct {
	adminclient.Client
	config    clientConfig
	responses *responseBudget

	owner       string // see ownerOf
	principal   authz.Principal
	permissions permissions

	topicDefault func(name string) string // see Options.TopicDefault
}

// ownerOf identifies a user independently of the authentication method.
func ownerOf(caller httpauth.Caller) string { return fmt.Sprint(caller.IsAdmin, caller.Principal) }

// newUserClient returns a client without coordinator retries, which would delay the rest of a page.
func newUserClient(k *kafkaClient, responses *responseBudget) *userClient {
	c := &userClient{
		Client:    adminclient.Client{Client: kadm.NewClient(k.Client), Raw: k.Client, Reserve: responses.reserve},
		config:    k.config,
		responses: responses,
	}
	c.MayDescribe = func(topic string) bool { return c.permissions.Topic(topic).Describe() }
	return c
}

// fetchAllTopicMetadata returns all topics that the user may describe, sorted by name. It queries
// the local broker directly to bypass the client's metadata cache, which is slower to update than
// the request itself for thousands of topics.
func (c *userClient) fetchAllTopicMetadata(ctx context.Context) ([]*kmsg.MetadataResponseTopic, error) {
	resp, err := c.Raw.SeedBrokers()[0].RetriableRequest(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}

	topics := resp.(*kmsg.MetadataResponse).Topics
	all := make([]*kmsg.MetadataResponseTopic, 0, len(topics))
	for i := range topics {
		if topics[i].Topic != nil {
			all = append(all, &topics[i])
		}
	}

	slices.SortFunc(all, func(a, b *kmsg.MetadataResponseTopic) int { return strings.Compare(*a.Topic, *b.Topic) })
	return all, nil
}

// refreshMetadata updates the client's cached broker addresses and the topics' leaders.
func (c *userClient) refreshMetadata(ctx context.Context, topics ...string) error {
	r := kmsg.NewPtrMetadataRequest()
	r.Topics = make([]kmsg.MetadataRequestTopic, len(topics)) // nil would request all topics
	for i := range topics {
		r.Topics[i].Topic = &topics[i]
	}
	_, err := r.RequestWith(ctx, c.Raw)
	return err
}

// session caches a user's Kafka clients between requests.
type session struct {
	idle      []*kafkaClient
	idleTimer *time.Timer // closes the session after sessionIdleTimeout
	lastUse   uint64      // value of Console.uses
}

func (s *session) close() {
	s.idleTimer.Stop()
	for _, client := range s.idle {
		client.Close()
	}
}

// sessionKey identifies a session. It is zero for the anonymous session.
type sessionKey struct {
	principal authz.Principal
	// credentials is an HMAC of the password, which the client needs for each new connection.
	credentials [sha256.Size]byte
}

// Limits on cached sessions. An eviction costs the user only a new Kafka login.
const (
	maxSessions              = 100
	maxSessionsPerPrincipal  = 2 // for the old and the new password during a rotation
	maxIdleClientsPerSession = 4 // for concurrent requests
	sessionIdleTimeout       = 10 * time.Minute
)

// authenticate returns the request's caller, or an error that is safe to display.
func (c *Console) authenticate(r *http.Request) (httpauth.Caller, error) {
	if l, ok := r.Context().Value(loginKey{}).(login); ok {
		return l.caller, l.err
	}

	v, denied := c.options.Gate.Authenticate(r)
	if denied != nil {
		return v, httpError{status: denied.Code, text: denied.Reason}
	}
	httpauth.SetAuditCaller(r, v)
	return v, nil
}

// authorizeClusterPage returns an error unless the caller has the Describe permission on the
// cluster. It audits the decision.
func (c *Console) authorizeClusterPage(r *http.Request) error {
	v, err := c.authenticate(r)
	if err != nil {
		return err
	}

	if denial, denied := c.checkClusterDescribe(v); denied {
		c.options.Gate.AuditDecision(r, v, authz.Describe, &httpauth.Denial{Code: denial.status})
		return denial
	}
	c.options.Gate.AuditDecision(r, v, authz.Describe, nil)
	return nil
}

// authorizeClusterSection is like authorizeClusterPage for an optional page section. It does not
// audit a denial, because the user did not explicitly request that section.
func (c *Console) authorizeClusterSection(r *http.Request) error {
	v, err := c.authenticate(r)
	if err != nil {
		return err
	}

	if denial, denied := c.checkClusterDescribe(v); denied {
		return denial
	}
	c.options.Gate.AuditDecision(r, v, authz.Describe, nil)
	return nil
}

// checkClusterDescribe reports whether cluster state is hidden from v and, if so, the error to
// display.
func (c *Console) checkClusterDescribe(v httpauth.Caller) (denial httpError, hidden bool) {
	switch {
	case c.options.Gate.Allows(v, authz.Describe, authz.ClusterResource):
		return httpError{}, false
	case v.Principal == authz.Anonymous:
		return httpError{
			status: http.StatusUnauthorized,
			text:   "authentication required: viewing cluster status requires the Describe permission on the cluster",
		}, true
	}
	return httpError{
		status: http.StatusForbidden,
		text: v.Principal.String() +
			" is not authorized to view cluster status: requires the Describe permission on the cluster",
	}, true
}

// handleLogin triggers the browser's Basic authentication prompt and redirects after a successful
// login.
func (c *Console) handleLogin(w http.ResponseWriter, r *http.Request) {
	v, err := c.authenticate(r)
	if err == nil && v.Principal == authz.Anonymous && !v.IsAdmin {
		err = httpError{status: http.StatusUnauthorized, text: "authentication required"}
	}
	if err != nil {
		c.renderError(w, r, err)
		return
	}

	redirect(w, r, Path+c.permissionsOf(r).Home(), http.StatusFound)
}

// clientForRequest authenticates the request and returns a Kafka client for its caller.
func (c *Console) clientForRequest(r *http.Request) (*userClient, error) {
	caller, err := c.authenticate(r)
	if err != nil {
		return nil, err
	}
	if err := c.checkHostACLs(caller, r); err != nil {
		return nil, err
	}

	key, candidates, err := c.sessionOf(caller, r)
	if err != nil {
		return nil, err
	}
	lease := r.Context().Value(leaseKey{}).(*clientLease)
	leased, err := c.leaseClient(r.Context(), lease, key, candidates)
	if err != nil {
		return nil, err
	}

	client := newUserClient(leased, lease.budget)
	client.owner = ownerOf(caller)
	client.principal = caller.Principal
	client.permissions = c.permissionsOf(r)
	client.topicDefault = c.options.TopicDefault
	return client, nil
}

// kafkaIdentity returns the caller with the principal of its Kafka requests. Only a user's password
// can be forwarded, not a client certificate or the admin token.
func kafkaIdentity(caller httpauth.Caller, r *http.Request) authz.Client {
	identity := caller.Client
	if _, _, hasPassword := r.BasicAuth(); !hasPassword || caller.IsAdmin {
		identity.Principal = authz.Anonymous
	}
	return identity
}

// checkHostACLs denies a caller who could gain permissions from host-specific ACLs. Brokers see the
// console's connections as coming from this machine, and the Kafka protocol cannot forward the
// original address.
func (c *Console) checkHostACLs(caller httpauth.Caller, r *http.Request) error {
	identity := kafkaIdentity(caller, r)
	rules, hasACLs := c.options.Access().(*authz.Rules)
	if caller.IsAdmin || !hasACLs || !rules.HasHostACLs(identity.Principal) {
		return nil
	}

	local, err := localAddresses()
	if err != nil {
		return err
	}
	origin := identity.Host.String()
	if httpauth.IsForwarded(r) { // forwarding headers can be forged, so the host is unknown
		identity.Host = netip.Addr{}
		origin = "behind a proxy"
	}

	// A local user can already connect from any local address.
	if slices.Contains(local, identity.Host) || !rules.GainsAccessVia(identity, local) {
		return nil
	}
	return httpError{
		status: http.StatusForbidden,
		text: fmt.Sprintf("console access denied: host-specific ACLs may grant %s more permissions from this "+
			"node's address than from %s; use a Kafka client (troupe consume), or give this user "+
			"and User:* the same ACLs for both hosts (troupe acl list)", identity.Principal, origin),
	}
}

// localAddresses returns the possible source addresses of this machine's connections.
func localAddresses() ([]netip.Addr, error) {
	networks, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("cannot check host-specific ACLs: list local addresses: %w", err)
	}

	all := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	for _, n := range networks {
		if p, err := netip.ParsePrefix(n.String()); err == nil {
			all = append(all, p.Addr().Unmap())
		}
	}
	return all, nil
}

var errLoginRequired = httpError{
	status: http.StatusUnauthorized,
	text:   "authentication required: log in with a Kafka user name and password",
}

// sessionOf returns the key of the caller's session, and the configurations with which a new client
// can try to log in.
func (c *Console) sessionOf(caller httpauth.Caller, r *http.Request) (sessionKey, []clientConfig, error) {
	options := []kgo.Opt{
		kgo.ClientID("troupe-console/" + c.options.Version), kgo.MetadataMinAge(time.Second),
		kgo.RetryTimeout(clientRetryTimeout), kgo.RequestRetries(3),
	}

	name, password, hasPassword := r.BasicAuth()
	if !hasPassword || caller.IsAdmin {
		if len(c.options.Brokers) == 0 {
			return sessionKey{}, nil, errLoginRequired
		}
		anonymous := clientConfig{options: options, dial: c.avoidFailedNodes(c.dialPlaintext)}
		return sessionKey{}, []clientConfig{anonymous.with(kgo.SeedBrokers(c.options.Brokers...))}, nil
	}

	listener := c.options.SASLListener
	if listener == nil {
		return sessionKey{}, nil, httpError{
			status: http.StatusForbidden,
			text:   "cannot log in: this node has no SASL listener for password authentication (SASL_SSL)",
		}
	}

	version := listener.CredentialsVersion(name)
	config := clientConfig{
		options:   options,
		dial:      c.avoidFailedNodes(listener.Dial),
		isRevoked: func() bool { return listener.CredentialsVersion(name) != version },
	}

	// A password can be valid for only some of the enabled mechanisms, so each is a candidate.
	var candidates []clientConfig
	for _, mechanismName := range listener.Mechanisms(name) {
		if mechanism := newSASLMechanism(mechanismName, name, password); mechanism != nil {
			candidates = append(candidates, config.with(kgo.SeedBrokers(listener.Brokers...), kgo.SASL(mechanism)))
		}
	}

	key := sessionKey{
		principal:   caller.Principal,
		credentials: [sha256.Size]byte(c.computeHMAC("visitor", name, password, version)),
	}
	return key, candidates, nil
}

func (c *Console) dialPlaintext(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, cmp.Or(c.options.LocalAddresses[address], address))
}

func newSASLMechanism(mechanismName, user, password string) sasl.Mechanism {
	switch mechanismName {
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	}
	return nil
}

// logIn returns a new client with the first candidate configuration that authenticates.
func (c *Console) logIn(ctx context.Context, key sessionKey, candidates []clientConfig) (*kafkaClient, error) {
	err := error(httpError{
		status: http.StatusForbidden,
		text:   "cannot log in: the SASL listener enables neither SCRAM nor PLAIN",
	})
	for _, candidate := range candidates {
		var client *kafkaClient
		client, err = newKafkaClient(candidate, c.options.PageMemoryBytes)
		if err != nil {
			return nil, err
		}

		// The client connects on first use, so only a request shows whether the mechanism works.
		if key != (sessionKey{}) {
			err = client.Ping(ctx)
		}
		if err == nil {
			return client, nil
		}

		client.Close()
		canTryNext := errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
		if !canTryNext {
			break
		}
	}
	return nil, err
}

// takeIdleClient removes the most recently used client from the session of key. It returns nil if
// the session has no idle client.
func (c *Console) takeIdleClient(key sessionKey) (*kafkaClient, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.closed {
		return nil, errors.New("this node is stopping")
	}
	s := c.sessions[key]
	if s == nil || len(s.idle) == 0 {
		return nil, nil
	}

	last := len(s.idle) - 1
	client := s.idle[last]
	s.idle = slices.Delete(s.idle, last, last+1)
	return client, nil
}

// addIdleClient adds client to the session of key, which it creates if necessary. It closes a client
// that it does not retain.
func (c *Console) addIdleClient(key sessionKey, client *kafkaClient) {
	var unused []*kafkaClient
	defer func() { // runs without the lock, because Close can wait for a broker
		for _, client := range unused {
			client.Close()
		}
	}()

	c.mu.Lock()
	defer c.mu.Unlock()

	s := c.sessions[key]
	if c.closed || s != nil && len(s.idle) == maxIdleClientsPerSession {
		unused = []*kafkaClient{client}
		return
	}

	if s == nil {
		unused = c.evictSessionLocked(key.principal)
		s = &session{}
		s.idleTimer = time.AfterFunc(sessionIdleTimeout,
			panics.Guard("console", c.logPanic, func() { c.expireSession(key, s) }))
		c.sessions[key] = s
	}

	c.uses++
	s.idle = append(s.idle, client)
	s.lastUse = c.uses
	s.idleTimer.Reset(sessionIdleTimeout)
}

// evictSessionLocked removes the least recently used session of p or of the node, if a new session
// of p would exceed the respective limit. It returns the clients to close.
func (c *Console) evictSessionLocked(p authz.Principal) []*kafkaClient {
	candidates := slices.Collect(maps.Keys(c.sessions))
	own := slices.DeleteFunc(slices.Clone(candidates), func(k sessionKey) bool { return k.principal != p })
	if len(own) >= maxSessionsPerPrincipal {
		candidates = own
	} else if len(candidates) < maxSessions {
		return nil
	}

	key := slices.MinFunc(candidates, func(a, b sessionKey) int {
		return cmp.Compare(c.sessions[a].lastUse, c.sessions[b].lastUse)
	})
	victim := c.sessions[key]
	victim.idleTimer.Stop()
	delete(c.sessions, key)
	return victim.idle
}

func (c *Console) expireSession(key sessionKey, v *session) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// An eviction or Close may have removed the session while the timer waited for the lock.
	if c.sessions[key] == v {
		delete(c.sessions, key)
		v.close()
	}
}

// clientRetryTimeout limits Kafka client retries, so that users see errors promptly.
const clientRetryTimeout = 5 * time.Second

// logPanic reports a panic outside a request. The console holds no broker state, so the broker
// continues.
func (c *Console) logPanic(err error) { c.options.Logger.Error("console task failed", "error", err) }
