package startup

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authn"
)

// Listener is the name and listen address (host:port) of a client listener.
type Listener struct {
	Name, Listen   string
	AdvertisedHost string // optional; if set, Check warns about a certificate that lacks it
}

// Listeners describes the client and peer listeners of a node.
type Listeners struct {
	Clients         []Listener
	Control, Bulk   string // listen addresses, as host:port
	PeerTLSRequired bool   // peers must present a certificate
	HasPeers        bool   // peers or join names other nodes
	AllowInsecure   bool   // security.insecure
	WarnOnly        bool   // treat a new node like an existing node
	// SecuredController is set if a Kafka configuration's controller listener uses TLS or SASL.
	SecuredController bool
	// AllowAnonymousPeers is peer.allow.anonymous.
	AllowAnonymousPeers bool
}

// Result is the outcome of Listeners.Check for a node that may start.
type Result struct {
	Warnings []string
	// RejectPeers is set if the node must reject peer connections while it is the only member.
	RejectPeers bool
	// Secured is set if the configuration restricts access by authentication or an authorizer.
	Secured bool
	// Anonymous lists the client listeners that require no authentication.
	Anonymous []Listener
	// Protection holds the part of the check that needs the open store.
	Protection Protection
}

// Remedies list the ways to resolve an insecure client or peer listener, one per line, in the terms of
// the caller's configuration.
type Remedies struct{ Clients, Peers string }

// Check loads the authentication settings in o for the client listeners, and returns an error if they
// are invalid. It then checks for externally reachable listeners without authentication. These are an
// error if o.DataDir is new, or if they remove the protection that it had. Otherwise they are
// warnings, so that an upgrade does not lock out a node's clients and peers (ADR 23).
func (l Listeners) Check(o authn.Options, remedies Remedies) (result Result, err error) {
	o.Listeners = nil
	for _, c := range l.Clients {
		o.Listeners = append(o.Listeners, c.Name)
	}

	security, err := authn.New(o)
	if err != nil {
		return Result{}, err
	}

	for _, c := range l.Clients {
		if err := security.CheckCertificateHost(c.Name, c.AdvertisedHost); err != nil && c.AdvertisedHost != "" {
			result.Warnings = append(result.Warnings, err.Error()+", so clients that verify it cannot connect")
		}
	}

	result.Anonymous = slices.DeleteFunc(slices.Clone(l.Clients), func(c Listener) bool {
		return security.Listener(c.Name).RequiresAuthentication()
	})
	result.Secured = l.isSecured(security, o.Settings)
	result.Protection = l.newProtection(security, o)

	warning, err := result.Protection.checkMarks()
	if err != nil {
		return Result{}, err
	}
	if warning != "" {
		result.Warnings = append(result.Warnings, warning)
	}
	if result.Protection.dependsOnContents() {
		result.Warnings = append(result.Warnings, "with these listeners, the node fails to start if its data "+
			"directory contains users or ACLs, unless security.insecure is true")
	}

	// A peer bypasses authentication and ACLs, and any local user can reach a loopback port.
	// AllowInsecure does not open the peer ports, because a private PLAINTEXT listener also needs it.
	peersBypassSecurity := !l.PeerTLSRequired && !l.AllowAnonymousPeers && result.Secured
	result.RejectPeers = peersBypassSecurity && !l.HasPeers
	if l.AllowInsecure {
		return result, nil
	}

	if peersBypassSecurity && l.HasPeers && len(l.InsecurePeers()) == 0 {
		result.Warnings = append(result.Warnings, "no authentication on control.listen and bulk.listen, so any "+
			"local user can read and modify all data"+warningRemedy)
	}

	const peerRisk = " Any host that connects can read and modify all data."
	for _, kind := range []struct {
		name, risk, remedy string
		insecure           []string
	}{
		{name: "listeners", remedy: remedies.Clients, insecure: l.insecureClients(security)},
		{name: "peer connections", risk: peerRisk, remedy: remedies.Peers, insecure: l.InsecurePeers()},
	} {
		if len(kind.insecure) == 0 {
			continue
		}

		problem := "no authentication on externally reachable " + strings.Join(kind.insecure, " and ")
		if !l.WarnOnly && IsNewDataDir(o.DataDir) {
			err = errors.Join(err, fmt.Errorf("%s: %s.%s To start a new node, do one of the following:\n%s",
				kind.name, problem, kind.risk, kind.remedy))
		} else {
			result.Warnings = append(result.Warnings, problem+warningRemedy)
		}
	}
	return result, err
}

const warningRemedy = ": create certificates with 'troupe tls init' and 'troupe tls node', " +
	"or set security.insecure (Config.Insecure in an embedded broker) to true if this is intended"

// isSecured reports whether the configuration restricts access by any means that a peer would
// bypass.
func (l Listeners) isSecured(s *authn.Security, settings map[string]string) bool {
	authenticatesClients := slices.ContainsFunc(l.Clients, func(c Listener) bool {
		return s.Listener(c.Name).RequiresAuthentication()
	})
	return authenticatesClients || hasAuthorizer(settings) || l.SecuredController
}

func hasAuthorizer(settings map[string]string) bool {
	return strings.TrimSpace(settings["authorizer.class.name"]) != ""
}

// openListeners returns the externally reachable listeners with neither authentication nor an
// authorizer. Peer listeners count only if nothing is secured, because a cluster is secured in
// steps, and peer TLS can be the last.
func (l Listeners) openListeners(s *authn.Security, settings map[string]string) []string {
	switch {
	case hasAuthorizer(settings):
		return nil
	case l.isSecured(s, settings):
		return l.insecureClients(s)
	}
	return append(l.insecureClients(s), l.InsecurePeers()...)
}

func (l Listeners) insecureClients(s *authn.Security) (insecure []string) {
	for _, c := range l.Clients {
		if !IsLoopback(c.Listen) && !s.Listener(c.Name).RequiresAuthentication() {
			insecure = append(insecure, c.Name+"://"+c.Listen)
		}
	}
	return insecure
}

// InsecurePeers returns the setting name and address of each externally reachable peer listener that
// accepts unauthenticated connections.
func (l Listeners) InsecurePeers() (insecure []string) {
	for _, p := range []Listener{{Name: "control.listen", Listen: l.Control}, {Name: "bulk.listen", Listen: l.Bulk}} {
		if !IsLoopback(p.Listen) && !l.PeerTLSRequired {
			insecure = append(insecure, p.Name+" "+p.Listen)
		}
	}
	return insecure
}

// IsLoopback reports whether a host:port address is reachable only from this machine. It returns false
// for a malformed address.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// LocalAddress returns the address at which a local process reaches a bound host:port address.
func LocalAddress(bound string) string {
	host, port, _ := net.SplitHostPort(bound)
	if net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return bound
}

// IsPortMapped reports whether a listener appears to serve the host of a container: it accepts
// remote connections, but advertises a loopback address. A client inside the container cannot reach
// the other nodes through such a listener.
func IsPortMapped(bound, advertised string) bool { return !IsLoopback(bound) && IsLoopback(advertised) }

// CheckListenerPrefix returns an error if setting has the prefix listener.name.NAME for an undeclared
// listener, because a misspelled name could leave a listener unprotected. Each item of listeners is
// NAME or NAME://host:port. A name in protocolMap also counts as declared, because nodes with different
// listeners often share their settings.
func CheckListenerPrefix(setting string, listeners []string, protocolMap string) error {
	declared := slices.Concat(listeners, strings.Split(protocolMap, ","),
		[]string{"plaintext", "ssl", "sasl_plaintext", "sasl_ssl", "controller", "https"})

	rest, prefixed := strings.CutPrefix(setting, "listener.name.")
	matchesPrefix := func(item string) bool {
		name, _, _ := strings.Cut(strings.ToLower(item), ":")
		name = strings.TrimSpace(name)
		return name != "" && strings.HasPrefix(rest, name+".")
	}
	if !prefixed || slices.ContainsFunc(declared, matchesPrefix) {
		return nil
	}

	return fmt.Errorf("%s names a listener that is in neither listeners nor listener.security.protocol.map: "+
		"correct or remove it", setting)
}

// IsNewDataDir reports whether dir contains neither a store nor a quarantined store. It returns
// false for an unreadable directory, which is reported when the store is opened.
func IsNewDataDir(dir string) bool {
	found, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(found, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "store") })
}
