package node

import (
	"net"
	"slices"
	"strconv"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Addresses holds a node's listen and advertised addresses, with port 0 resolved to the assigned
// port.
type Addresses struct {
	Listeners     []Listener
	Control, Bulk Endpoint
}

// Addresses returns the node's listen and advertised addresses.
func (n *Node) Addresses() Addresses {
	c := &n.local.config
	a := Addresses{Listeners: slices.Clone(c.Listeners), Control: c.Control, Bulk: c.Bulk}
	if listen, advertised := n.local.nodeCtx.Transport.Addresses(); listen != (transport.Address{}) {
		a.Control = Endpoint{Listen: listen.Control, Advertised: advertised.Control}
		a.Bulk = Endpoint{Listen: listen.Bulk, Advertised: advertised.Bulk}
	}

	return a
}

// setBoundAddresses updates the listener configuration with the addresses that were actually bound.
func (svc *services) setBoundAddresses(addrs []net.Addr) {
	svc.config.Listeners = slices.Clone(svc.config.Listeners)
	for i, a := range addrs {
		l := &svc.config.Listeners[i]
		l.Listen = a.String()

		advertised := net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort)))
		host, port, _ := net.SplitHostPort(transport.Advertise(advertised, l.Listen))
		number, _ := strconv.ParseInt(port, 10, 32) // always numeric: the bound or configured port
		l.AdvertisedHost, l.AdvertisedPort = host, int32(number)
	}
}

// registration returns the record that this node registers in the cluster metadata.
func (n *Node) registration() metadata.Node {
	addrs := n.Addresses()
	cordoned, _ := n.local.StaticSetting("cordoned.log.dirs")
	record := metadata.Node{
		ID:       n.local.nodeCtx.ID,
		Rack:     n.local.config.Rack,
		Control:  addrs.Control.Advertised,
		Bulk:     addrs.Bulk.Advertised,
		Version:  n.local.config.Version,
		Features: metadata.Features,

		RegistryURL:     n.local.config.Registry.URL,
		StartedCordoned: cordoned != "",
		Settings:        n.comparedSettings(),
	}

	for _, l := range addrs.Listeners {
		record.Listeners = append(record.Listeners, metadata.Listener{
			Name: l.Name, Host: l.AdvertisedHost, Port: l.AdvertisedPort,
		})
	}

	describeNext(&record)
	return record
}

// hasFixedPort reports whether a listen address is the same in every run. Otherwise, no other node
// can know it in advance.
func hasFixedPort(address string) bool {
	_, port, err := net.SplitHostPort(address)
	return err == nil && port != "0"
}

// comparedSettings returns the node's value for metadata.Node.Settings.
func (n *Node) comparedSettings() map[string]string {
	texts := n.local.nodeCtx.Config.ClusterSettings()
	for name, value := range n.local.config.AuditSettings {
		texts[name] = value.ComparableText()
	}
	return texts
}
