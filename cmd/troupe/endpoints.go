package main

import (
	"errors"
	"log/slog"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/localnode"
)

// publishEndpoints lets commands with the same environment find this node until withdraw is called.
// A failure is only logged, because clients do not depend on the file.
func publishEndpoints(c *config.Config, addrs broker.Addresses, log *slog.Logger) (withdraw func()) {
	path := localnode.Path()
	if path == "" {
		return func() {}
	}

	file, err := localnode.Publish(path, localEndpoints(c, addrs))
	if err != nil {
		if !errors.Is(err, localnode.ErrInUse) { // expected for the nodes of `troupe dev`
			log.Warn("cannot record endpoints; local commands need --brokers or --address", "error", err)
		}
		return func() {}
	}
	return func() { _ = file.Close() } // The content is no longer needed.
}

func localEndpoints(c *config.Config, addrs broker.Addresses) localnode.Endpoints {
	var direct, mapped []localnode.Listener
	for _, a := range addrs.Kafka {
		p, _ := authn.ProtocolOf(a.Name, c.Kafka["listener.security.protocol.map"]) // validated at startup
		l := localnode.Listener{
			Local: startup.LocalAddress(a.Listen), Advertised: a.Advertised, TLS: p.TLS(), SASL: p.SASL(),
		}
		if startup.IsPortMapped(a.Listen, a.Advertised) {
			mapped = append(mapped, l)
		} else {
			direct = append(direct, l)
		}
	}
	return localnode.Endpoints{HTTP: startup.LocalAddress(addrs.HTTP), Kafka: append(direct, mapped...)}
}
