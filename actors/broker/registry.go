package broker

import (
	"cmp"
	"crypto/tls"
	"net"
	"net/url"

	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/panics"
)

// bindRegistry binds the schema registry's listener, if configured. It precedes the node's start,
// because the node registers the URL in the cluster metadata.
func (b *Broker) bindRegistry() (err error) {
	o := b.hooks.Registry
	if o == nil {
		return nil
	}

	b.registry, err = httpapi.Listen(o.Listen, b.config.Logger)
	if err != nil {
		return err
	}

	if o.HTTPS {
		b.nodeConfig.HTTPS = true
	}
	defaultURL := b.advertisedURL(b.registry, o.HTTPS)
	b.nodeConfig.Registry = host.Config{URL: cmp.Or(o.AdvertisedURL, defaultURL), New: o.NewService}
	return nil
}

// advertisedURL returns the base URL of an HTTP server. Unless the server listens on a loopback
// address, the URL has the advertised host of the first Kafka listener.
func (b *Broker) advertisedURL(s *httpapi.Server, https bool) string {
	bound := s.Address().(*net.TCPAddr)
	var advertisedHost string
	if !bound.IP.IsLoopback() {
		advertisedHost = b.config.Listeners[0].AdvertisedHost
	}

	address := transport.Advertise(net.JoinHostPort(advertisedHost, "0"), bound.String())
	if https {
		return "https://" + address
	}
	return "http://" + address
}

// serveRegistry starts the schema registry's server, if configured. A panic fails only its request,
// because handlers read immutable state.
func (b *Broker) serveRegistry() error {
	if b.registry == nil {
		return nil
	}

	o := b.gateOptions()
	o.TokenOptional = true // Applications do not have the admin token.
	o.Tokens = b.node.Security().Web()
	if advertised, err := url.Parse(b.nodeConfig.Registry.URL); err == nil {
		o.HostAliases = append(o.HostAliases, advertised.Hostname())
	}
	g := httpauth.New(o)

	handler := b.hooks.Registry.NewHandler(b.node.Registry(), g)
	b.registry.AcceptProxies(b.node.Security().Web().Proxies, b.config.Logger)
	b.registry.ServeStreaming(g.AuditDenials(handler), b.httpTLS(b.hooks.Registry.HTTPS), b.node.HTTPMemory())
	panics.Go("schema registry server", b.fail, func() { b.watchHTTPServer(b.registry) })
	return nil
}

// httpTLS returns the TLS configuration of the HTTP servers if enabled is set, and otherwise nil.
func (b *Broker) httpTLS(enabled bool) *tls.Config {
	if !enabled {
		return nil
	}
	return b.node.Security().Web().TLS
}
