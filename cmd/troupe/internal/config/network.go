package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authn"
)

// parseListener parses NAME://host:port.
func parseListener(item string) (name, host string, port int, err error) {
	name, address, ok := strings.Cut(item, "://")
	if !ok || name == "" {
		return "", "", 0, fmt.Errorf("%q is not NAME://host:port", item)
	}
	host, port, err = splitAddress(address)
	return strings.ToUpper(name), host, port, err
}

// isSecured reports whether the named listener uses TLS or SASL. As in Kafka, a controller listener
// without an entry in the protocol map uses PLAINTEXT.
func (r *resolver) isSecured(listener string) bool {
	protocol, _ := authn.ProtocolOf(listener, r.values["listener.security.protocol.map"])
	return protocol.TLS() || protocol.SASL()
}

func (r *resolver) resolveListeners(c *Config) {
	advertised := r.parseAdvertisedListeners()
	for _, item := range splitList(r.values["listeners"]) {
		name, host, port, err := parseListener(item)
		if err != nil {
			r.addErrorf("%s: listeners: %w", r.sourceOf("listeners"), err)
			continue
		}

		l := Listener{
			Name:           name,
			Listen:         joinHostPort(host, port),
			AdvertisedHost: c.advertisedHost(host),
			AdvertisedPort: int32(port),
		}
		if a, ok := advertised[name]; ok {
			l.AdvertisedHost = a.AdvertisedHost
			l.AdvertisedPort = a.AdvertisedPort
			delete(advertised, name)
		}

		for _, other := range c.Listeners {
			if other.Name == name || other.Listen == l.Listen {
				r.addErrorf("%s: listeners: %q duplicates another listener's name or address",
					r.sourceOf("listeners"), item)
			}
		}
		c.Listeners = append(c.Listeners, l)
	}

	for name := range advertised {
		r.addErrorf("%s: advertised.listeners: %s is not defined in listeners",
			r.sourceOf("advertised.listeners"), name)
	}
	if len(splitList(r.values["listeners"])) == 0 {
		r.addErrorf("%s: listeners: at least one listener is required", r.sourceOf("listeners"))
	}
}

func (r *resolver) parseAdvertisedListeners() map[string]Listener {
	advertised := map[string]Listener{}
	for _, item := range splitList(r.values["advertised.listeners"]) {
		name, host, port, err := parseListener(item)
		if err == nil && isWildcard(host) {
			err = fmt.Errorf("%q must specify a host that clients can reach, not a wildcard", item)
		}
		if err != nil {
			r.addErrorf("%s: advertised.listeners: %w", r.sourceOf("advertised.listeners"), err)
			continue
		}
		advertised[name] = Listener{AdvertisedHost: host, AdvertisedPort: int32(port)}
	}
	return advertised
}

// resolveEndpoints sets the control, bulk and HTTP addresses. Their defaults are derived from the
// first listener.
func (r *resolver) resolveEndpoints(c *Config) {
	host, port, _ := splitAddress(c.Listeners[0].Listen)
	peerHost := host
	if isWildcard(host) && c.isSingleNode() {
		peerHost = "127.0.0.1" // A single node accepts no remote peer connections.
	}

	self := c.Peers[c.NodeID]
	c.ControlListen, c.ControlAdvertised = r.resolvePeerEndpoint(c, "control", peerHost,
		r.defaultPort(c, peerHost, port, 1), self.Control)
	c.BulkListen, c.BulkAdvertised = r.resolvePeerEndpoint(c, "bulk", peerHost,
		r.defaultPort(c, peerHost, port, 3), self.Bulk)

	c.HTTPListen, c.HTTPS = r.resolveHTTPAddress("http.listen",
		joinHostPort(host, r.defaultPort(c, host, port, 2)))
	if s := &c.RegistryServer; r.values["schema.registry.listen"] != "" {
		s.Listen, s.HTTPS = r.resolveHTTPAddress("schema.registry.listen", joinHostPort(host, defaultRegistryPort))
		s.AdvertisedURL = r.values["schema.registry.advertised.url"]
	}

	r.checkPortConflicts(c)
}

// sparePortOffset is the first offset from the Kafka port that is not the default of an endpoint.
const sparePortOffset = 4

// defaultPort returns base+offset, unless a client listener uses that port on host. It then returns
// the first spare port that no setting uses. The result depends only on the configuration.
func (r *resolver) defaultPort(c *Config, host string, base, offset int) int {
	port := base + offset
	conflicts := func(address string) bool { return addressesConflict(address, joinHostPort(host, port)) }
	var used []string
	for _, l := range c.Listeners {
		used = append(used, l.Listen)
	}
	if !slices.ContainsFunc(used, conflicts) {
		return port
	}

	for _, name := range []string{"control.listen", "bulk.listen", "http.listen", "schema.registry.listen"} {
		address, _ := cutHTTPScheme(r.values[name])
		used = append(used, address)
	}
	port = base + sparePortOffset
	for slices.ContainsFunc(used, conflicts) {
		port++
	}
	return port
}

// cutHTTPScheme removes an optional http:// or https:// prefix.
func cutHTTPScheme(value string) (address string, https bool) {
	return strings.CutPrefix(strings.TrimPrefix(value, "http://"), "https://")
}

// defaultRegistryPort applies if schema.registry.listen contains only a scheme.
const defaultRegistryPort = 8081

// resolveHTTPAddress is like resolveAddress for a setting with an optional http:// or https://
// prefix.
func (r *resolver) resolveHTTPAddress(name, def string) (address string, https bool) {
	r.values[name], https = cutHTTPScheme(r.values[name])
	address, _ = r.resolveAddress(name, def)
	if https {
		r.values[name] = "https://" + address
	}
	return address, https
}

func (r *resolver) resolvePeerEndpoint(
	c *Config, kind, host string, port int, peer string,
) (listen, advertised string) {
	if peer != "" { // By default, listen on the port that peers dial.
		_, port, _ = splitAddress(peer)
	}

	listen, ok := r.resolveAddress(kind+".listen", joinHostPort(host, port))
	switch {
	case peer == "" && ok:
		h, p, _ := splitAddress(listen)
		peer = joinHostPort(c.advertisedHost(h), p)
	case peer == "" && r.values[kind+".advertised"] == "":
		return listen, "" // The invalid listen address has already been reported.
	}
	advertised, _ = r.resolveAddress(kind+".advertised", peer)
	return listen, advertised
}

// resolveAddress returns the named address setting, or def if it is unset, and reports whether the
// address is valid.
func (r *resolver) resolveAddress(name, def string) (string, bool) {
	derived := r.values[name] == ""
	if derived {
		r.values[name] = def
	}

	_, _, err := splitAddress(r.values[name])
	switch {
	case err != nil && derived:
		r.addErrorf("%s: cannot derive a port from the first listener (%w): set %s", name, err, name)
	case err != nil:
		r.addErrorf("%s: %s: %w", r.sourceOf(name), name, err)
	}
	return r.values[name], err == nil
}

// checkPortConflicts records an error for each pair of settings that bind the same host and port.
func (r *resolver) checkPortConflicts(c *Config) {
	type binding struct{ setting, address string }
	bindings := []binding{
		{setting: "control.listen", address: c.ControlListen},
		{setting: "bulk.listen", address: c.BulkListen},
		{setting: "http.listen", address: c.HTTPListen},
		{setting: "schema.registry.listen", address: c.RegistryServer.Listen},
	}
	for _, l := range c.Listeners {
		bindings = append(bindings, binding{setting: "listeners", address: l.Listen})
	}

	for i, one := range bindings {
		for _, other := range bindings[i+1:] {
			if one.setting != other.setting && addressesConflict(one.address, other.address) {
				r.addErrorf("%s: %s: %q and %s %q use the same port",
					r.sourceOf(one.setting), one.setting, one.address, other.setting, other.address)
			}
		}
	}
}

// addressesConflict reports whether a and b cannot be bound at the same time.
func addressesConflict(a, b string) bool {
	aHost, aPort, aErr := splitAddress(a)
	bHost, bPort, bErr := splitAddress(b)
	hostsOverlap := aHost == bHost || isWildcard(aHost) || isWildcard(bHost)
	return aErr == nil && bErr == nil && aPort == bPort && hostsOverlap
}
