package broker

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/telemetry"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// Config is what a broker is started with.
type Config struct {
	// Node is the node's; its Fatal, Tracer and ClientMetrics are the broker's to set. Without a
	// Logger nothing is logged.
	Node node.Config
	// World is where the node keeps its data, and how it reaches others; nil: disk and sockets.
	World *node.Env
	// HTTP is the host:port of metrics, health and operation, port 0 for one that is free; empty: they
	// are not served.
	HTTP string
	// HTTPS has that served by TLS, with the certificate of the node's settings
	// (ssl.keystore.location, or listener.name.https.ssl.keystore.location for one of its own).
	HTTPS bool
	// AdminToken is what operators bear over HTTP. Without an authorizer only they change something;
	// empty: whoever asks from this machine.
	AdminToken string
	// OpenMetrics has /metrics answer everybody though there is an authorizer; else it answers who may
	// Describe the cluster.
	OpenMetrics bool
	// Audit is where it is written who may do what, and what of it; node, version and logger are the
	// node's. Without a file it is not.
	Audit audit.Options
	// Console is who may look at the pages for people: ConsoleAuto (the default), ConsoleOpen or
	// ConsoleOff.
	Console string
	// Schemas is the registry by whose schemas the console decodes messages; without a URL none is.
	Schemas schema.Options
	// Faults has tests do things to the node over HTTP, below /dev/; nil: there is no such thing.
	Faults http.Handler
	// Telemetry is what is told of the node, and to whom; node id, version and logger are the node's.
	Telemetry telemetry.Options
	// StopTimeout bounds a stop that nobody asked for, 10 s by default.
	StopTimeout time.Duration
	// Broken is called once if the broker breaks, at once and on the goroutine that found it, before
	// anything else is done about it. It may end the process. May be nil.
	Broken func(error)
}

// defaultStopTimeout is Config.StopTimeout's default.
const defaultStopTimeout = 10 * time.Second

// complete fills in what may be left out.
func (c *Config) complete() error {
	if len(c.Node.Listeners) == 0 {
		return errors.New("broker: a listener for clients is needed")
	}
	if err := configdef.CheckResolved("admin.token", c.AdminToken); err != nil {
		return err
	}
	if c.Node.Logger == nil {
		c.Node.Logger = slog.New(slog.DiscardHandler)
	}
	if c.StopTimeout == 0 {
		c.StopTimeout = defaultStopTimeout
	}
	if c.World == nil {
		w := node.DefaultEnv()
		c.World = &w
	}
	if c.Telemetry.Partitions == "" {
		c.Telemetry.Partitions = telemetry.Auto
	}
	c.Node.HTTPS = c.HTTPS && c.HTTP != ""
	c.Audit.Node, c.Audit.Version, c.Audit.Logger = int32(c.Node.ID), c.Node.Version, c.Node.Logger
	c.Telemetry.NodeID, c.Telemetry.Version, c.Telemetry.Logger = int32(c.Node.ID), c.Node.Version, c.Node.Logger
	return nil
}
