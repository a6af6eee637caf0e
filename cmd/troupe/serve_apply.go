package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	minApplyBackoff    = 100 * time.Millisecond
	maxApplyBackoff    = 15 * time.Second
	applyCommitTimeout = 30 * time.Second
	// maxApplyOutage is the time after which a node serves clients although it cannot apply a changed
	// file. There is no limit for a cluster's first file, because no earlier ACLs protect the cluster.
	maxApplyOutage = 10 * time.Second
)

// errFilePending omits the cause, because /readyz is public.
var errFilePending = errors.New("the file in --apply or TROUPE_APPLY is not applied yet: see the node's log")

// startupFile applies the file of `troupe server --apply` once per cluster, and rejects clients
// until then. Under `troupe dev`, the parent process applies the file, and Path is empty.
type startupFile struct {
	apply.Startup
	history  apply.History
	clientID string // prefix of the client IDs that apply the file

	node    atomic.Pointer[node.Node]
	digest  atomic.Pointer[string]
	applied atomic.Bool
	overdue atomic.Bool // see maxApplyOutage
}

// install makes readiness, the Kafka listeners and the schema registry depend on the file, if any.
func (f *startupFile) install(o *hooks.Options) error {
	switch digest := os.Getenv(dev.PendingFileEnv); {
	case digest != "":
		f.history, f.clientID = apply.History{Name: dev.FileHistory}, digest
		f.digest.Store(&digest)
	case f.Path != "":
		if _, err := f.reload(); err != nil {
			return err
		}
		f.history, f.clientID = apply.StartupHistory, "troupe-"+rand.Text()
		o.CheckReady = f.checkApplied
	default:
		return nil
	}
	if o.Env == nil {
		o.Env = new(node.DefaultEnv())
	}
	newServer := o.Env.Server
	o.Env.Server = func(options server.Options) (node.Server, error) {
		options.Handler = startupHandler{options.Handler, f}
		return newServer(options)
	}
	if r := o.Registry; r != nil {
		newHandler := r.NewHandler
		r.NewHandler = func(s host.Service, g *httpauth.Gate) http.Handler { return f.wrapHTTP(newHandler(s, g)) }
	}
	return nil
}

// startupHandler closes client connections until the file is applied. Otherwise, a waiting client
// could auto-create a declared topic or act before the ACLs exist.
type startupHandler struct {
	server.Handler
	file *startupFile
}

// Handle implements server.Handler.
func (h startupHandler) Handle(r *server.Request, p *server.Pending) {
	if !h.file.admitsClients() && !strings.HasPrefix(r.ClientID, h.file.clientID) {
		p.Reject(fmt.Errorf("%w: %w", server.ErrUnavailable, errFilePending))
		return
	}
	h.Handler.Handle(r, p)
}

func (f *startupFile) wrapHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !f.admitsClients() {
			http.Error(w, errFilePending.Error(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (f *startupFile) admitsClients() bool { return f.overdue.Load() || f.isApplied() }

func (f *startupFile) checkApplied() error {
	if !f.isApplied() {
		return errFilePending
	}
	return nil
}

// isApplied reports whether the local metadata records the file, and thus contains its changes.
func (f *startupFile) isApplied() bool {
	if !f.applied.Load() && f.node.Load() != nil && f.history.Contains(f.clusterSettings(), *f.digest.Load()) {
		f.applied.Store(true)
	}
	return f.applied.Load()
}

func (f *startupFile) clusterSettings() map[string]string {
	return f.node.Load().Image().NodeConfigs[metadata.DefaultNode]
}

func (f *startupFile) reload() (*apply.StartupFile, error) {
	file, err := f.Load()
	if err == nil {
		f.digest.Store(new(file.Digest()))
	}
	return file, err
}

// run retries until the file is applied or ctx is done.
func (f *startupFile) run(ctx context.Context, b *broker.Broker, settings map[string]string, log *slog.Logger) {
	if f.Path == "" {
		return
	}
	start := time.Now()
	for delay := minApplyBackoff; !f.isApplied(); delay = min(2*delay, maxApplyBackoff) {
		output, err := f.attempt(ctx, b, settings)
		if err == nil {
			log.Info("applied startup file", "file", f.Path, "changes", output)
			return
		}
		if time.Since(start) > maxApplyOutage && len(f.history.Entries(f.clusterSettings())) > 0 {
			f.overdue.Store(true)
		}
		// Early failures are normal: other nodes may be starting or applying the same file.
		if time.Since(start) > time.Second {
			log.Warn("failed to apply startup file; the node is not ready and will retry",
				"file", f.Path, "error", err, "changes", output, "serves_clients", f.admitsClients())
		}
		if sleepContext(ctx, delay) != nil {
			return
		}
	}
	log.Info("skipped startup file and its passwords, because it was already applied", "file", f.Path)
}

// attempt applies and records the file. It accesses the history directly, so that a restart does
// not depend on credentials or permissions that may have changed.
func (f *startupFile) attempt(ctx context.Context, b *broker.Broker, settings map[string]string) (string, error) {
	file, err := f.reload()
	if err != nil {
		return "", err
	}
	commit := func(c metadata.Command) error {
		ctx, cancel := context.WithTimeout(ctx, applyCommitTimeout)
		defer cancel()
		return hooks.Node(b).SubmitAdminCommand(ctx, c)
	}
	// The local metadata may be outdated, for example on a new node.
	if err := commit(metadata.BarrierCommand()); err != nil || f.isApplied() {
		return "", err
	}
	record := func() error {
		changes := f.history.Add(f.clusterSettings(), file.Digest())
		alter := &metadata.AlterConfigs{Node: new(metadata.DefaultNode), Set: changes}
		return commit(metadata.Command{AlterConfigs: alter})
	}
	if apply.ManualHistory.Contains(f.clusterSettings(), file.Digest()) {
		return "none, because troupe apply has already applied the file", record()
	}
	tool, opts, err := newOwnListenerTool(b, settings)
	if err != nil {
		return "", err
	}
	output, err := file.Apply(ctx, tool, "", append(opts, kgo.ClientID(f.clientID))...)
	if err != nil || f.isApplied() {
		return output, err
	}
	return output, record()
}

func newOwnListenerTool(b *broker.Broker, settings map[string]string) (*cli.Tool, []kgo.Opt, error) {
	// The initial users are created only in a cluster that has never had a user.
	if settings["sasl.scram.bootstrap.users.file"] != "" && !hooks.Node(b).Image().HadUsers() {
		return nil, nil, errors.New("the users in sasl.scram.bootstrap.users.file do not exist yet")
	}
	var listeners []cli.OwnListener
	for _, l := range b.Addresses().Kafka {
		p, err := authn.ProtocolOf(l.Name, settings["listener.security.protocol.map"])
		if err != nil {
			return nil, nil, err
		}
		own := cli.OwnListener{Bound: l.Listen, Advertised: l.Advertised, TLS: p.TLS(), SASL: p.SASL()}
		listeners = append(listeners, own)
	}
	return cli.NewInProcessTool(version(), listeners)
}
