package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/monitoring/cgroup"
	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/actors/telemetry"
	"github.com/troupe-mq/troupe/actors/telemetry/otlp"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/resources"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// skipBootstrapWaitEnv is set by test harnesses that start many new clusters with `troupe server`.
const skipBootstrapWaitEnv = "TROUPETEST_SKIP_BOOTSTRAP_WAIT"

// serve runs a node until it receives a signal, fails or is removed from the cluster. faults is nil
// except under `troupe dev`.
func serve(ctx context.Context, c *config.Config, faults *faultinject.Faults, file *startupFile) error {
	if err := files.CheckPlatform(); err != nil {
		return runtimeError{err}
	}
	if faults == nil { // `troupe dev` checks the resources of the whole cluster.
		if err := checkResources(c); err != nil {
			return err
		}
	}

	signals := make(chan os.Signal, 2)
	if os.Getenv("NOTIFY_SOCKET") != "" {
		// A service has no terminal, so the sender expects a reload. systemd would not restart the node.
		signal.Ignore(syscall.SIGHUP)
	}
	signal.Notify(signals, stopSignals()...)
	signal.Ignore(syscall.SIGPIPE) // The node outlives the reader of its log.

	stderr, level := newStderrQueue(c)
	defer stderr.Close()
	logSDKErrors(ctx, newLogger(c, stderr, nil)) // Creating the log exporter can already report errors.
	logs, err := telemetry.NewLogExporter(telemetryOptions(c))
	if err != nil {
		return runtimeError{err}
	}
	defer logs.Close()
	log := newLogger(c, stderr, logs)
	slog.SetDefault(log) // Libraries that use package log or slog must not block either.

	log.Info("starting node", "event", "node.starting", "version", version(), "settings", c.NonDefaultSettings())
	for _, w := range c.Warnings {
		log.Warn("configuration warning", "warning", w)
	}
	if len(c.Harmless) > 0 {
		log.Info("ignoring settings that Troupe does not need", "names", strings.Join(c.Harmless, ", "))
	}

	limitMemory(c.Memory, log)
	if err := raiseTimerSlack(); err != nil {
		log.Info("using the inherited timer slack, which can cost more CPU time", "error", err)
	}
	logSDKErrors(ctx, log)

	auditOpts, _ := auditOptions(c) // validated by checkSecurity
	internal := &hooks.Options{Version: version(), Audit: auditOpts, Telemetry: telemetryOptions(c), LogQueue: stderr}
	internal.Telemetry.Logs = logs // adds the cluster ID to exported logs
	internal.WarnInsecure = c.WarnInsecure
	internal.SecuredController = c.SecuredController
	internal.ExternalRegistry = newExternalRegistry(c, log)
	internal.SkipBootstrapWait = faults != nil || c.KafkaImage || os.Getenv(skipBootstrapWaitEnv) != ""
	internal.ClaimBootstrap = kubernetesBootstrapClaim()
	internal.OnStartupProgress = func(status string) { reportStartupProgress(log, status) }
	if s := c.RegistryServer; s.Listen != "" {
		internal.Registry = registryhook.New(s.Listen)
		internal.Registry.HTTPS = s.HTTPS
		internal.Registry.AdvertisedURL = s.AdvertisedURL
	}

	settings := brokerConfig(c, log)
	settings.LogLevel = level
	settings.Internal = internal
	settings.OnFatal = func(err error) { exitOnFatalError(err, stderr, logs) }
	if faults != nil {
		env, err := faultinject.DelayIfSelected(faults.WrapEnv(node.DefaultEnv()), metadata.NodeID(c.NodeID))
		if err != nil {
			return err
		}
		internal.Env = &env
		internal.FaultHandler = faults.Handler()
	}
	if err := file.install(internal); err != nil {
		return err
	}
	if err := file.prepare(c); err != nil {
		return err
	}

	identity, err := loadPeerIdentity(c.PeerTLS, metadata.NodeID(c.NodeID))
	if err != nil {
		return err
	}
	if identity != nil {
		internal.PeerSecurity = transport.Security{Identity: identity, Stage: peerTLSStages[c.PeerTLS.Stage]}
		watchCtx, stop := context.WithCancel(ctx)
		defer stop()
		go filewatch.Watch(watchCtx, actors.Goroutines{}, log, []filewatch.Reloader{identity}, nil)
	}

	for {
		restart, err := runBroker(ctx, c, settings, stderr, signals, file)
		if !restart {
			return err
		}
		log.Warn("restarting node to replace its metadata or its store, because the cluster has continued from " +
			"older data")
	}
}

// checkResources returns an error if the memory limit or a new node's volume is too small. An
// existing node starts on any volume, because it can still serve reads.
func checkResources(c *config.Config) error {
	err := resources.CheckMemory(c.Memory, cgroup.MachineMemory())
	if startup.IsNewDataDir(c.DataDir) {
		err = errors.Join(err, resources.CheckVolume(c.DataDir, c.DiskFreeBytes, c.DiskBallastBytes))
	}
	return err
}

// runBroker runs a broker until it stops. restart is true if its metadata replica diverged from the
// cluster after a restore. The replica is then durably quarantined, and the next start replaces it.
func runBroker(
	ctx context.Context, c *config.Config, settings broker.Config, stderr *logqueue.Queue, signals chan os.Signal,
	file *startupFile,
) (restart bool, err error) {
	log := settings.Logger
	start := func() (*broker.Broker, error) { return broker.Start(ctx, settings) }
	b, err := startUnlessStopped(start, signals, min(startupStopDelay, c.ShutdownTimeout))
	if err != nil {
		return false, runtimeError{errors.Join(err, resources.CheckWritable(c.DataDir))}
	}
	file.node.Store(hooks.Node(b))

	withdraw := publishEndpoints(c, b.Addresses(), log)
	defer withdraw()
	notifySystemd(log, daemon.SdNotifyReady+"\nSTATUS=joining the cluster and starting replicas")

	announceCtx, cancelAnnounce := context.WithCancel(ctx)
	defer cancelAnnounce()
	fileRejected := make(chan error, 1)
	go func() {
		select {
		case <-b.Ready():
			if err := file.run(announceCtx, b, c.Kafka, log); err != nil {
				fileRejected <- err
				return
			}
			debug.FreeOSMemory() // An idle node would not collect its startup garbage promptly.
			if awaitReadiness(announceCtx, b.CheckReady) {
				notifySystemd(log, "STATUS=started")
				announceReady(c, b.Addresses(), log)
			}
		case <-announceCtx.Done():
		}
	}()

	var fileErr error
	select {
	case fileErr = <-fileRejected:
		log.Error("stopping: the startup file was rejected", "error", fileErr, "event", "node.failed")
	case <-b.Done():
		if errors.Is(b.Err(), raft.ErrDiverged) {
			return true, nil
		}
	case s := <-signals:
		log.Info("stopping", "signal", s.String(), "event", "node.stopping")
	case <-b.Removed():
		log.Info("stopping: node was removed from the cluster", "event", "node.stopping")
	}

	notifySystemd(log, daemon.SdNotifyStopping+"\nSTATUS=stopping")
	go func() {
		<-signals
		log.Warn("received second signal; exiting immediately")
		stderr.Flush(context.Background())
		os.Exit(1)
	}()

	stopCtx, cancel := context.WithTimeout(context.Background(), c.ShutdownTimeout)
	defer cancel()
	err = errors.Join(b.Stop(stopCtx), fileErr)
	if err != nil {
		return false, runtimeError{err}
	}
	return false, nil
}

// startupStopDelay is the time that a startup has to finish after a stop signal. A short wait
// usually avoids the recovery that follows an unclean shutdown.
const startupStopDelay = 3 * time.Second

// errStartupInterrupted means that the node is still starting, so the process must exit.
var errStartupInterrupted = errors.New("startup was interrupted by a signal; the next start recovers the store")

// startUnlessStopped runs start and returns its result. After a signal, start must finish within
// delay and before a second signal, or the result is errStartupInterrupted. If start finishes in
// time, the signal is returned to the channel, so that the caller shuts down gracefully.
//
// A startup cannot be canceled, and waits indefinitely on a full or stalled disk. Abandoning it is
// safe, because the store tolerates a crash at any step.
func startUnlessStopped(
	start func() (*broker.Broker, error), signals chan os.Signal, delay time.Duration,
) (*broker.Broker, error) {
	var b *broker.Broker
	done := make(chan error, 1)
	go func() {
		var err error
		b, err = start()
		done <- err
	}()

	var first os.Signal
	select {
	case err := <-done:
		return b, err
	case first = <-signals:
	}

	select {
	case err := <-done:
		select {
		case signals <- first: // for the graceful shutdown
		default: // further signals are pending
		}
		return b, err
	case <-signals:
		return nil, errStartupInterrupted
	case <-time.After(delay):
		return nil, errStartupInterrupted
	}
}

// startupStepTimeout is the time that systemd allows between two reports of startup progress.
const startupStepTimeout = 5 * time.Minute

// reportStartupProgress sets the status of the systemd service and extends its start timeout. No
// timer calls it, so systemd still restarts a node that is stuck.
func reportStartupProgress(log *slog.Logger, status string) {
	notifySystemd(log, fmt.Sprintf("STATUS=%s\nEXTEND_TIMEOUT_USEC=%d", status, startupStepTimeout.Microseconds()))
}

// notifySystemd reports a state change if the process is a Type=notify systemd service.
func notifySystemd(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("failed to notify systemd", "state", state, "error", err)
	}
}

// stopSignals returns the signals that trigger a graceful shutdown. As in Kafka, they include
// SIGHUP from a closing terminal, unless it is ignored, as under nohup.
func stopSignals() []os.Signal {
	all := []os.Signal{syscall.SIGTERM, os.Interrupt}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}

// exitOnFatalError exits without a shutdown, because the node can no longer guarantee durability.
// Other goroutines still log, so it repeats the error as the last line of standard error.
func exitOnFatalError(err error, stderr *logqueue.Queue, logs *telemetry.LogExporter) {
	logs.Flush()
	if errors.Is(err, raft.ErrDiverged) { // see runBroker
		return
	}

	time.AfterFunc(logqueue.FlushTimeout, func() { os.Exit(1) }) // Standard error may be blocked.
	stderr.Close()
	fmt.Fprintln(os.Stderr, "troupe:", err)
	os.Exit(1)
}

// brokerConfig builds the broker configuration.
func brokerConfig(c *config.Config, log *slog.Logger) broker.Config {
	peers := map[int32]broker.Peer{}
	for id, p := range c.Peers {
		peers[id] = broker.Peer{Control: p.Control, Bulk: p.Bulk}
	}

	listeners := make([]broker.Listener, len(c.Listeners))
	for i, l := range c.Listeners {
		listeners[i] = broker.Listener(l)
	}

	return broker.Config{
		NodeID:    c.NodeID,
		DataDir:   c.DataDir,
		Rack:      c.Rack,
		Listeners: listeners,
		Control:   broker.Endpoint{Listen: c.ControlListen, Advertised: c.ControlAdvertised},
		Bulk:      broker.Endpoint{Listen: c.BulkListen, Advertised: c.BulkAdvertised},
		Insecure:  c.Insecure,
		Peers:     peers,
		Join:      c.Join,
		Settings:  c.Kafka,
		Disk: broker.Disk{
			// A setting of 0 must not select the default.
			MinFreeBytes:        cmp.Or(c.DiskFreeBytes, broker.Disabled),
			MinFreePercent:      cmp.Or(c.DiskFreePercent, broker.Disabled),
			BallastBytes:        cmp.Or(c.DiskBallastBytes, broker.Disabled),
			ScrubInterval:       cmp.Or(c.ScrubInterval, broker.Disabled),
			ScrubBytesPerSecond: scrubRate(c),
			SlowSyncThreshold:   c.DiskSlowSync,
			DisableExtents:      !c.ExtentsEnabled,
			ErasureDeadline:     c.ErasureDeadline,
		},
		DisableBootstrap:      !c.BootstrapEnabled,
		AutoReplaceDisk:       c.AutoReplaceDisk,
		RebuildBytesPerSecond: c.RebuildBytes,
		MemoryLimit:           c.Memory,
		Logger:                log,
		HTTP:                  c.HTTPListen,
		HTTPS:                 c.HTTPS,
		Prometheus:            c.Prometheus,
		AdminToken:            c.AdminToken,
		AllowAnonymousPeers:   c.AllowAnonymousPeers,
		AllowAnonymousHTTP:    c.AllowAnonymousHTTP,
		Console:               c.Console,
		PublicMetrics:         c.Telemetry.AllowAnonymous,
		StopTimeout:           c.ShutdownTimeout,
	}
}

// schemaRegistryTimeout limits each of the console's requests to the schema registry.
const schemaRegistryTimeout = time.Second

// newExternalRegistry returns the console's schema registry client, or nil if the configuration is
// absent or invalid.
func newExternalRegistry(c *config.Config, log *slog.Logger) recordcodec.Registry {
	if c.Registry.URL == "" {
		return nil
	}
	r, err := schema.New(schema.Options{
		URL: c.Registry.URL, Login: c.Registry.UserInfo,
		Timeout: schemaRegistryTimeout, UserAgent: "troupe-console/" + version(),
	})
	if err != nil {
		log.Warn("console schema decoding disabled: cannot create schema registry client", "error", err)
		return nil
	}
	return r
}

func telemetryOptions(c *config.Config) telemetry.Options {
	return telemetry.Options{
		NodeID:         c.NodeID,
		Version:        version(),
		UseEnvironment: true,
		Exporters:      otlp.Exporters{},
		Partitions:     telemetry.Scope(c.Telemetry.Partitions),
		Endpoint:       c.Telemetry.Endpoint,
		Protocol:       c.Telemetry.OTLPProtocol,
		PushInterval:   c.Telemetry.MetricsInterval,
		SampleRatio:    c.Telemetry.TraceRatio,
		TraceLimit:     c.Telemetry.TraceLimit,
		BufferTraces:   c.Telemetry.BufferTraces,
	}
}

// newStderrQueue returns the log queue of standard error and the variable that controls its level.
func newStderrQueue(c *config.Config) (*logqueue.Queue, *slog.LevelVar) {
	level := &slog.LevelVar{}
	_ = level.UnmarshalText([]byte(c.LogLevel)) // validated by config.Load

	o := &slog.HandlerOptions{Level: level, ReplaceAttr: formatLogAttr}
	text := c.LogFormat == "text" || (c.LogFormat == "auto" && cli.IsTerminal(os.Stderr))
	var h slog.Handler = slog.NewJSONHandler(os.Stderr, o)
	if text {
		h = slog.NewTextHandler(os.Stderr, o)
	}

	return logqueue.New(h, nil), level
}

// newLogger returns the process logger. Rate limiting and export precede the queue, so that they
// continue while standard error is blocked.
func newLogger(c *config.Config, stderr *logqueue.Queue, logs *telemetry.LogExporter) *slog.Logger {
	return slog.New(telemetry.NewLogHandler(logs.Wrap(stderr.Handler()))).With("node", c.NodeID)
}

// scrubRate returns broker.Disk.ScrubBytesPerSecond, which is zero only if the setting is absent.
func scrubRate(c *config.Config) int64 {
	if !c.HasScrubBytes {
		return 0
	}
	return cmp.Or(c.ScrubBytes, broker.Disabled)
}
