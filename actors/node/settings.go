package node

import (
	"fmt"
	"maps"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authn"
)

// kafkaSettings are the broker settings that were given and, by Kafka's names, what the node was
// started with otherwise, so that Kafka's tools find it where they look.
func kafkaSettings(c Config) map[string]string {
	all := map[string]string{
		"node.id": fmt.Sprint(c.ID), "broker.id": fmt.Sprint(c.ID), "process.roles": "broker,controller", "log.dirs": c.Dir,
	}
	if c.Rack != "" {
		all["broker.rack"] = c.Rack
	}
	var listen, advertised, protocols []string
	for _, l := range c.Listeners {
		listen = append(listen, l.Name+"://"+l.Listen)
		advertised = append(advertised, fmt.Sprintf("%s://%s:%d", l.Name, bracketed(l.AdvertisedHost), l.AdvertisedPort))
		// what is wrong is told by authn.New
		p, _ := authn.ProtocolOf(l.Name, c.Settings["listener.security.protocol.map"])
		protocols = append(protocols, l.Name+":"+string(p))
	}
	if len(listen) > 0 {
		all["listeners"], all["advertised.listeners"] = strings.Join(listen, ","), strings.Join(advertised, ",")
		all["listener.security.protocol.map"] = strings.Join(protocols, ",")
	}
	maps.Copy(all, c.Settings)
	return all
}

// listenerNames are the names of the listeners, in order.
func (c *Config) listenerNames() []string {
	names := make([]string, len(c.Listeners))
	for i, l := range c.Listeners {
		names[i] = l.Name
	}
	return names
}

// bracketed is a host as it stands before a port.
func bracketed(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// warnMalformedSettings logs the dynamic settings that this version cannot parse.
func (n *Node) warnMalformedSettings() {
	const maxLogged = 20
	if found := n.here.Image().MalformedSettings(); len(found) > 0 {
		n.here.Log.Warn("ignoring malformed settings in cluster metadata; set valid values or delete them",
			"count", len(found), "settings", found[:min(len(found), maxLogged)])
	}
}
