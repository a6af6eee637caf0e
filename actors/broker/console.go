package broker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"

	"github.com/troupe-mq/troupe/actors/broker/console"
	"github.com/troupe-mq/troupe/actors/broker/httpapi"
	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// Who may look at the console.
const (
	// ConsoleAuto is whoever is on this machine, and who logs in over TLS.
	ConsoleAuto = "auto"
	// ConsoleOpen is also whoever reaches Config.HTTP, if clients that do need not log in either.
	ConsoleOpen = "true"
	ConsoleOff  = "false" // nobody
)

// openConsole makes the console, and says who may look at it.
func (b *Broker) openConsole(g *httpauth.Gate) http.Handler {
	c := &b.config
	if c.Console == ConsoleOff {
		return nil
	}
	o := console.Options{Node: b.node, Gate: g, Access: b.node.Access, Logger: c.Node.Logger, Version: c.Node.Version}
	var anywhere []string
	for i, l := range b.node.Addresses().Listeners {
		p, err := authn.ProtocolOf(l.Name, c.Node.Settings["listener.security.protocol.map"])
		if err == nil && p.SASL() && (o.Door == nil || p.TLS()) {
			o.Door = b.door(l, b.Addresses().Kafka[i].Advertised)
		}
		if err != nil || p != authn.Plaintext {
			continue
		}
		address, private := dialled(l)
		if o.Brokers = append(o.Brokers, address); !private {
			anywhere = append(anywhere, address)
		}
	}
	open := c.Console == ConsoleOpen && len(anywhere) > 0
	if open {
		o.Brokers = anywhere // who comes from elsewhere sees what is told there
	} else if c.Console == ConsoleOpen {
		c.Node.Logger.Warn("console.enabled is true, but clients elsewhere must log in: so must who looks at the console, over TLS (metrics.listen: https://...)")
	}
	o.Schemas = b.schemas()
	b.console = console.New(o)
	return httpapi.Console(b.console, open, b.names())
}

// schemas is the registry that the console asks; nil if there is none.
func (b *Broker) schemas() *schema.Registry {
	o := b.config.Schemas
	if o.URL == "" {
		return nil
	}
	o.Timeout, o.Agent = console.RegistryTimeout, "troupe-console/"+b.config.Node.Version
	r, err := schema.New(o)
	if err != nil {
		b.config.Node.Logger.Warn("the console decodes no messages by schemas", "error", err)
		return nil
	}
	return r
}

// names are the hosts that clients are told.
func (b *Broker) names() (all []string) {
	for _, l := range b.node.Addresses().Listeners {
		all = append(all, l.AdvertisedHost)
	}
	return all
}

// dialled is where this process reaches a listener, and whether only this machine does.
func dialled(l node.Listener) (address string, private bool) {
	host, port, _ := net.SplitHostPort(l.Listen) // it is bound there
	ip, err := netip.ParseAddr(host)
	if err == nil && ip.IsUnspecified() {
		return net.JoinHostPort("localhost", port), false
	}
	return l.Listen, err == nil && ip.IsLoopback()
}

// door is a listener where clients log in, and the same of the other nodes. Passwords are sent
// there, so each has to prove that it is one.
func (b *Broker) door(l node.Listener, advertised string) *console.Door {
	of := b.node.Security().Listener(l.Name)
	own, _ := dialled(l)
	return &console.Door{Brokers: []string{advertised}, Mechanisms: of.Mechanisms(), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		// VerifyConnection verifies
		secure := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}
		secure.ServerName, _, _ = net.SplitHostPort(address)
		secure.VerifyConnection = func(s tls.ConnectionState) error { return b.trusts(of, secure.ServerName, s) }
		if address == advertised { // this process listens there
			address, secure.VerifyConnection = own, nil
		}
		if of.TLS == nil {
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}
		return (&tls.Dialer{Config: secure}).DialContext(ctx, network, address)
	}}
}

// trusts tells why another node's certificate for clients is not taken: its authority has to be one
// that this node's own listener, its peers or this machine believe, or the certificate this node's
// own, as where all nodes share one. host is what was dialled: s does not have it if it is an IP
// address.
func (b *Broker) trusts(l *authn.Listener, host string, s tls.ConnectionState) error {
	leaf := s.PeerCertificates[0]
	if err := leaf.VerifyHostname(host); err != nil {
		return err
	}
	mine, err := l.TLS.GetConfigForClient(nil)
	if err != nil {
		return err
	}
	own := x509.NewCertPool()
	for _, der := range mine.Certificates[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			own.AddCert(c)
		}
	}
	system, _ := x509.SystemCertPool() // nil if there is none
	pools := []*x509.CertPool{own, mine.ClientCAs, system}
	if i := b.config.Node.Security.Identity; i != nil {
		pools = append(pools, i.Get().Authorities)
	}
	var between [][]byte
	for _, c := range s.PeerCertificates[1:] {
		between = append(between, c.Raw)
	}
	var errs []error
	for _, pool := range pools {
		if pool == nil {
			continue
		}
		err := certs.Verify(leaf, between, pool)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
