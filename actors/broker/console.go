package broker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Console access modes for Config.Console.
const (
	// ConsoleAuto allows access from the local machine and by users who authenticate over TLS.
	ConsoleAuto = "auto"
	// ConsoleOpen also allows anonymous remote access, provided that the node has an externally
	// reachable PLAINTEXT Kafka listener and no admin token. If another listener requires
	// authentication, it also needs Config.AllowAnonymousHTTP.
	ConsoleOpen = "true"
	ConsoleOff  = "false" // disables the console
)

// openConsole creates the console and returns its handler with access control applied. It returns
// nil if the console is disabled.
func (b *Broker) openConsole(g *httpauth.Gate) http.Handler {
	c := &b.config
	if c.Console == ConsoleOff {
		return nil
	}

	o := console.Options{
		Node:    b.node,
		Gate:    g,
		Backups: b.node.Backups(),
		Access:  b.node.Authorizer,
		Logger:  c.Logger,
		Version: b.nodeConfig.Version,
	}
	o.PageMemoryBytes = memshare.ConsolePage.Of(b.nodeConfig.Memory)
	o.Prometheus = c.Prometheus
	o.ClusterID = func() string { return b.node.Image().ClusterID }
	o.TopicDefault = b.node.TopicDefault
	o.CheckOperation = b.checkOperation
	o.IsDown = b.node.IsBrokerDown
	o.RetainsTraces = b.nodeConfig.TraceBuffer != nil
	o.SASLListener = b.selectSASLListener()

	listener := b.selectPlaintextListener(true)
	_, allowsRemote := b.anonymousHTTPAccess()
	open := c.Console == ConsoleOpen && allowsRemote && listener != nil && c.AdminToken == ""
	if !open { // Otherwise, remote users must get only the access that a public listener provides.
		listener = b.selectPlaintextListener(false)
	}
	if listener != nil {
		local := startup.LocalAddress(listener.Listen)
		o.Brokers = []string{local}
		o.LocalAddresses = map[string]string{listener.Advertised: local}
	}

	if !open && c.Console == ConsoleOpen {
		c.Logger.Warn("remote console access requires authentication over TLS despite console.enabled=true, " +
			"because admin.token is set, no PLAINTEXT listener is externally reachable, or another " +
			"listener requires authentication and http.allow.anonymous is false; " +
			"set http.listen to an https:// address")
	}

	o.Schemas = b.hooks.ExternalRegistry
	if h := b.hooks.Registry; h != nil {
		o.Registry = h.NewConsole(b.node.Registry(), g)
	}
	o.Mirrors = b.node.Mirrors()

	b.console = console.New(o)
	b.shareHistory()
	return httpapi.GuardConsole(b.console, open, b.advertisedHosts())
}

// checkOperation implements console.Options.CheckOperation.
func (b *Broker) checkOperation(topic string, op metadata.TopicOperation) error {
	image := b.node.Image()
	if t := image.Topics[topic]; t != nil {
		if err := image.CheckOperation(t, op); err != nil {
			return errors.New(err.Detail)
		}
	}
	return nil
}

// advertisedHosts returns the advertised host of each client listener.
func (b *Broker) advertisedHosts() (hosts []string) {
	for _, l := range b.node.Addresses().Listeners {
		hosts = append(hosts, l.AdvertisedHost)
	}
	return hosts
}

// selectPlaintextListener returns the listener for anonymous console users, or nil if none
// qualifies. It prefers the first listener without a port mapping, because later listeners often
// advertise external addresses that this node cannot reach.
func (b *Broker) selectPlaintextListener(publicOnly bool) (fallback *ListenerAddress) {
	for _, l := range b.Addresses().Kafka {
		p, err := authn.ProtocolOf(l.Name, b.nodeConfig.Settings["listener.security.protocol.map"])
		isPlaintext := err == nil && p == authn.Plaintext
		if !isPlaintext || (publicOnly && startup.IsLoopback(l.Listen)) {
			continue
		}

		switch {
		case !startup.IsPortMapped(l.Listen, l.Advertised):
			return &l
		case fallback == nil:
			fallback = &l
		}
	}
	return fallback
}

// selectSASLListener returns the listener for console logins, or nil if no listener uses SASL. It
// prefers TLS, then password support, then the first listener, because later listeners often
// advertise external addresses that this node cannot reach.
func (b *Broker) selectSASLListener() (best *console.SASLListener) {
	var bestTLS bool
	for i, l := range b.node.Addresses().Listeners {
		p, err := authn.ProtocolOf(l.Name, b.nodeConfig.Settings["listener.security.protocol.map"])
		if err != nil || !p.SASL() {
			continue
		}
		if losesTLS := bestTLS && !p.TLS(); losesTLS {
			continue
		}

		gainsTLS := p.TLS() && !bestTLS
		if best == nil || gainsTLS || !best.AcceptsPasswords() {
			best = b.newSASLListener(l, b.Addresses().Kafka[i].Advertised)
			bestTLS = p.TLS()
		}
	}
	return best
}

// newSASLListener describes how the console connects to the SASL listener l on any node. The
// console sends passwords over these connections, so it verifies the TLS certificates of other
// nodes.
func (b *Broker) newSASLListener(l node.Listener, advertised string) *console.SASLListener {
	listener := b.node.Security().Listener(l.Name)
	local := startup.LocalAddress(l.Listen)
	return &console.SASLListener{
		Brokers:            []string{advertised},
		Mechanisms:         listener.MechanismsFor,
		CredentialsVersion: listener.CredentialsVersion,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			// VerifyConnection replaces the default verification.
			tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}
			tlsConfig.ServerName, _, _ = net.SplitHostPort(address)
			tlsConfig.VerifyConnection = func(s tls.ConnectionState) error {
				return b.verifyBrokerCertificate(listener, tlsConfig.ServerName, s)
			}

			if address == advertised { // this process's own listener needs no verification
				address = local
				tlsConfig.VerifyConnection = nil
			}

			if listener.TLS == nil {
				return (&net.Dialer{}).DialContext(ctx, network, address)
			}
			return (&tls.Dialer{Config: tlsConfig}).DialContext(ctx, network, address)
		},
	}
}

// verifyBrokerCertificate verifies the certificate of another node's client listener. The
// certificate must match host. It must also chain to a CA trusted by l, the peer transport or the
// system, or to this node's own certificate, which all nodes may share. host is passed separately
// because s omits IP addresses.
func (b *Broker) verifyBrokerCertificate(l *authn.Listener, host string, s tls.ConnectionState) error {
	leaf := s.PeerCertificates[0]
	if err := leaf.VerifyHostname(host); err != nil {
		return err
	}

	localConfig, err := l.TLS.GetConfigForClient(nil)
	if err != nil {
		return err
	}
	local := x509.NewCertPool()
	for _, der := range localConfig.Certificates[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			local.AddCert(c)
		}
	}

	system, _ := x509.SystemCertPool() // nil if unavailable
	pools := []*x509.CertPool{local, localConfig.ClientCAs, system}
	if i := b.nodeConfig.Security.Identity; i != nil {
		pools = append(pools, i.Get().Authorities)
	}

	var intermediates [][]byte
	for _, c := range s.PeerCertificates[1:] {
		intermediates = append(intermediates, c.Raw)
	}

	var errs []error
	for _, pool := range pools {
		if pool == nil {
			continue
		}
		err := certs.Verify(leaf, intermediates, pool)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
