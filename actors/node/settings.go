package node

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// kafkaSettings returns c.Settings plus the rest of the startup configuration under Kafka's setting
// names, where Kafka tools expect it.
func kafkaSettings(c Config) map[string]string {
	all := map[string]string{
		"node.id": fmt.Sprint(c.ID), "broker.id": fmt.Sprint(c.ID), "process.roles": "broker,controller",
		"log.dirs": c.Dir,
	}
	if c.Rack != "" {
		all["broker.rack"] = c.Rack
	}

	var listen, advertised, protocols []string
	for _, l := range c.Listeners {
		listen = append(listen, l.Name+"://"+l.Listen)
		advertised = append(advertised,
			fmt.Sprintf("%s://%s:%d", l.Name, bracketIPv6(l.AdvertisedHost), l.AdvertisedPort))
		// authn.New reports any error.
		p, _ := authn.ProtocolOf(l.Name, c.Settings["listener.security.protocol.map"])
		protocols = append(protocols, l.Name+":"+string(p))
	}
	if len(listen) > 0 {
		all["listeners"] = strings.Join(listen, ",")
		all["advertised.listeners"] = strings.Join(advertised, ",")
		all["listener.security.protocol.map"] = strings.Join(protocols, ",")
	}

	if c.Settings["object.store.url"] != "" {
		all["remote.log.storage.system.enable"] = "true"
	}

	// The explicit settings are copied last, so that they override the derived values.
	maps.Copy(all, c.Settings)
	return all
}

// listenerNames returns the listener names in configuration order.
func (c *Config) listenerNames() []string {
	names := make([]string, len(c.Listeners))
	for i, l := range c.Listeners {
		names[i] = l.Name
	}
	return names
}

// bracketIPv6 encloses an IPv6 address in brackets for use in host:port.
func bracketIPv6(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// warnMalformedSettings logs the dynamic settings that this version cannot parse.
func (svc *services) warnMalformedSettings() {
	const maxLogged = 20
	if found := svc.nodeCtx.Image().MalformedSettings(); len(found) > 0 {
		svc.nodeCtx.Log.Warn("ignoring malformed settings in cluster metadata; set valid values or delete them",
			"count", len(found), "settings", found[:min(len(found), maxLogged)])
	}
}

// warnIgnoredSettings logs the names of the static and dynamic settings that are not applicable.
func (svc *services) warnIgnoredSettings() {
	image := svc.nodeCtx.Image()
	names := make(map[string]bool)

	collect := func(lookup func(string) *configdef.Setting, configs map[string]string) {
		for name := range configs {
			if s := lookup(name); s != nil && s.Support == configdef.NotApplicable {
				names[s.Name] = true
			}
		}
	}

	collect(configdef.Broker, svc.config.Settings)
	collect(configdef.Broker, image.NodeConfigs[svc.nodeCtx.ID])
	collect(configdef.Broker, image.NodeConfigs[metadata.DefaultNode])
	for _, t := range image.Topics {
		collect(configdef.Topic, t.Configs)
	}
	for _, configs := range image.GroupConfigs {
		collect(configdef.Group, configs)
	}

	if len(names) > 0 {
		svc.nodeCtx.Log.Warn("ignoring broker, topic or group settings that have no effect in Troupe",
			"settings", slices.Sorted(maps.Keys(names)))
	}
}

// connectionLimits returns the current limits for a new client connection.
func (svc *services) connectionLimits(from netip.Addr) server.ConnectionLimits {
	return server.ConnectionLimits{
		Total:      int(svc.Setting("max.connections").Int()),
		PerAddress: configdef.AddressLimit(svc.Setting, from),
	}
}

// listenerLimits returns the current limits of a listener.
func (svc *services) listenerLimits(listener string) server.ListenerLimits {
	prefix := configdef.ListenerPrefix(listener)
	return server.ListenerLimits{
		Connections: int(svc.Setting(prefix + configdef.MaxConnections).Int()),
		Rate:        int(svc.Setting(prefix + configdef.MaxConnectionRate).Int()),
		NodeRate:    int(svc.Setting(configdef.MaxConnectionRate).Int()),
	}
}
