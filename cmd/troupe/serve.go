package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"go.opentelemetry.io/otel"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/broker/telemetry"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// serve runs a node until a signal or until it fails. With faults it is one of `troupe dev`.
func serve(ctx context.Context, c *config.Config, f *faultinject.Faults) error {
	if err := files.Supported(); err != nil {
		return failure{err}
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, stopSignals()...)
	log, level := logger(c)
	for _, w := range c.Warnings {
		log.Warn("configuration", "warning", w)
	}
	limitMemory(c.Memory, log)
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("telemetry could not be delivered", "error", err) }))
	settings := brokerConfig(c, log, level)
	if f != nil {
		w := f.World(node.DefaultEnv())
		settings.Environment, settings.FaultHandler = &w, f.Handler()
	}
	links, err := peerIdentity(c.PeerTLS, metadata.NodeID(c.NodeID))
	if err != nil {
		return err
	}
	if links != nil {
		settings.Node.Security = transport.Security{Identity: links, Stage: stages[c.PeerTLS.Stage]}
		watching, stop := context.WithCancel(ctx)
		defer stop()
		go filewatch.Watch(watching, actors.Goroutines{}, log, []filewatch.Looker{links}, nil)
	}
	b, err := broker.Start(ctx, settings)
	if err != nil {
		return failure{err}
	}
	tell(log, daemon.SdNotifyReady)
	announced, cancelled := context.WithCancel(ctx)
	defer cancelled()
	go func() {
		select {
		case <-b.Ready():
			announce(c, b.Addresses(), log)
			debug.FreeOSMemory() // a start leaves garbage, and an idle node would not collect it soon
		case <-announced.Done():
		}
	}()
	select {
	case <-b.Done():
	case s := <-signals:
		log.Info("stopping", "signal", s.String())
	case <-b.Removed():
		log.Info("stopping: this node is no member of the cluster any more")
	}
	tell(log, daemon.SdNotifyStopping)
	go func() { <-signals; log.Warn("second signal: stopping at once"); os.Exit(1) }()
	within, cancel := context.WithTimeout(context.Background(), c.ShutdownTimeout)
	defer cancel()
	if err := b.Stop(within); err != nil {
		return failure{err}
	}
	return nil
}

// tell tells systemd, if it started the process (Type=notify).
func tell(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("systemd could not be told", "state", state, "error", err)
	}
}

// stopSignals are what a node stops for in good order. A terminal that closes sends SIGHUP, as it
// does to Kafka's JVM; whoever started the node with nohup wants it to go on.
func stopSignals() []os.Signal {
	all := []os.Signal{syscall.SIGTERM, os.Interrupt}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}

// brokerConfig is the configuration of the broker. A node that cannot keep what it promised must
// not live longer than it takes to say so: the process ends where that is found.
func brokerConfig(c *config.Config, log *slog.Logger, level *slog.LevelVar) broker.Config {
	n := nodeConfig(c, log)
	n.Level = level
	audited, _ := auditOptions(c) // checkSecurity has looked
	return broker.Config{
		Audit: audited,
		Node:  n, HTTP: c.MetricsListen, HTTPS: c.HTTPS, AdminToken: c.AdminToken, Console: c.Console, SchemaRegistry: schema.Options{URL: c.Registry.URL, Login: c.Registry.UserInfo},
		Telemetry: telemetryOptions(c), PublicMetrics: c.Telemetry.AllowAnonymous, StopTimeout: c.ShutdownTimeout,
		OnFatal: func(error) { os.Exit(1) },
	}
}

func nodeConfig(c *config.Config, log *slog.Logger) node.Config {
	peers := map[metadata.NodeID]transport.Address{}
	for id, p := range c.Peers {
		peers[metadata.NodeID(id)] = transport.Address{Control: p.Control, Bulk: p.Bulk}
	}
	listeners := make([]node.Listener, len(c.Listeners))
	for i, l := range c.Listeners {
		listeners[i] = node.Listener(l)
	}
	return node.Config{
		ID: metadata.NodeID(c.NodeID), Dir: c.DataDir, Rack: c.Rack, Listeners: listeners,
		Control: node.Endpoint{Listen: c.ControlListen, Advertised: c.ControlAdvertised},
		Bulk:    node.Endpoint{Listen: c.BulkListen, Advertised: c.BulkAdvertised},
		Disk: node.Disk{
			Watermarks:   diskspace.Watermarks{FreeBytes: c.DiskFreeBytes, FreePercent: c.DiskFreePercent},
			BallastBytes: c.DiskBallastBytes, SlowSync: c.DiskSlowSync,
		},
		Scrub: node.Scrub{Every: c.ScrubInterval, Bytes: c.ScrubBytes}, RebuildBytesPerSecond: c.RebuildBytes,
		Memory: c.Memory,
		Peers:  peers, Join: c.Join, Settings: c.Kafka, Version: version(), Logger: log,
	}
}

func telemetryOptions(c *config.Config) telemetry.Options {
	return telemetry.Options{
		Partitions: telemetry.Scope(c.Telemetry.Partitions),
		Endpoint:   c.Telemetry.Endpoint, Protocol: c.Telemetry.OTLPProtocol, PushEvery: c.Telemetry.MetricsInterval,
		Ratio: c.Telemetry.TraceRatio,
	}
}

// logger makes the process's log, and returns what changes its level.
func logger(c *config.Config) (*slog.Logger, *slog.LevelVar) {
	level := &slog.LevelVar{}
	_ = level.UnmarshalText([]byte(c.LogLevel)) // checked with the configuration
	o := &slog.HandlerOptions{Level: level}
	text := c.LogFormat == "text" || c.LogFormat == "auto" && onTerminal(os.Stderr)
	var h slog.Handler = slog.NewJSONHandler(os.Stderr, o)
	if text {
		h = slog.NewTextHandler(os.Stderr, o)
	}
	return slog.New(telemetry.Handler(h)).With("node", c.NodeID), level
}
