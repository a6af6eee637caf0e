package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/resources"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	minApplyBackoff    = 100 * time.Millisecond
	maxApplyBackoff    = 15 * time.Second
	applyCommitTimeout = 30 * time.Second
	// applyPatience is the time after which failures count as a rejection of the file. Earlier
	// failures are normal, because other nodes may be starting or applying the same file.
	applyPatience = 10 * time.Second
	// maxFailureChars limits the error in the node's health report.
	maxFailureChars = 1000
)

// errFilePending omits the cause, because /readyz is public.
var errFilePending = errors.New("the file in --apply or TROUPE_APPLY is not applied yet")

// startupFile applies the file of `troupe server --apply` once per cluster, and rejects clients
// meanwhile. Under `troupe dev`, the parent process applies the file, and Path is empty.
//
// The cluster records the digest of each applied file in its broker settings. A restart therefore
// skips the file and does not restore access that was revoked since. A record on the local disk
// would not cover new nodes (ADR 31).
type startupFile struct {
	apply.Startup
	history  apply.History
	clientID string // prefix of the client IDs that apply the file; random except in `troupe dev`
	dataDir  string
	peers    []metadata.NodeID // configured initial members

	node    atomic.Pointer[node.Node]
	content atomic.Pointer[apply.StartupFile] // the last valid content of Path
	digest  atomic.Pointer[string]
	applied atomic.Bool

	failure       atomic.Pointer[string] // nil until attempts have failed for applyPatience
	servesWithout atomic.Bool            // clients are admitted although the file is not applied
}

// install makes the node's health, the Kafka listeners and the schema registry depend on the file,
// if any.
func (f *startupFile) install(o *hooks.Options) error {
	switch digest := os.Getenv(dev.PendingFileEnv); {
	case digest != "":
		f.history = apply.History{Name: dev.FileHistory}
		f.clientID = digest
		f.digest.Store(&digest)
	case f.Path != "":
		if _, err := f.reload(); err != nil {
			return err
		}
		f.history = apply.StartupHistory
		f.clientID = "troupe-" + rand.Text()
		o.StartupFile = f
	default:
		return nil
	}

	if o.Env == nil {
		o.Env = new(node.DefaultEnv())
	}
	newServer := o.Env.Server
	o.Env.Server = func(options server.Options) (node.Server, error) {
		options.Handler = startupHandler{Handler: options.Handler, file: f}
		return newServer(options)
	}

	if r := o.Registry; r != nil {
		newHandler := r.NewHandler
		r.NewHandler = func(s host.Service, g *httpauth.Gate) http.Handler {
			return f.wrapHTTP(newHandler(s, g))
		}
	}
	return nil
}

// prepare must be called before the node starts. It marks a new data directory, so that the node
// still doubts the cluster that it joins after a restart.
func (f *startupFile) prepare(c *config.Config) error {
	f.dataDir = c.DataDir
	for _, id := range slices.Sorted(maps.Keys(c.Peers)) {
		f.peers = append(f.peers, metadata.NodeID(id))
	}

	if f.Path == "" || !startup.IsNewDataDir(c.DataDir) {
		return nil
	}
	if err := startup.UnconfirmedFile.Set(c.DataDir); err != nil {
		return runtimeError{errors.Join(err, resources.CheckWritable(c.DataDir))}
	}
	return nil
}

// reasonToDoubt returns the reason why the node may be in another cluster than the file was written
// for, or "". Creating the file's topics there would give clients that reach both clusters two IDs
// for one name, after which franz-go stops consuming.
func (f *startupFile) reasonToDoubt(image *metadata.Image, formedCluster bool) string {
	for _, id := range f.peers {
		isKnown := image.Nodes[id] != nil || len(image.RetiredIncarnations[id]) > 0 ||
			slices.Contains(image.UnregisteredInitialNodes(), id)
		if !isKnown {
			return fmt.Sprintf("node %d in peers has never been a member of cluster %s", id, image.ClusterID)
		}
	}

	if !formedCluster && startup.UnconfirmedFile.IsSet(f.dataDir) {
		return fmt.Sprintf("this node is new to cluster %s", image.ClusterID)
	}
	return ""
}

// confirmCluster lets the node apply later files, because its cluster has recorded the current one.
func (f *startupFile) confirmCluster(log *slog.Logger) {
	if err := startup.UnconfirmedFile.Clear(f.dataDir); err != nil {
		log.Warn("failed to record that the startup file is applied; the next start will retry", "error", err)
	}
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

func (f *startupFile) admitsClients() bool { return f.servesWithout.Load() || f.isApplied() }

// CheckAdmission implements node.StartupFile.
func (f *startupFile) CheckAdmission() error {
	if !f.admitsClients() {
		return errFilePending
	}
	return nil
}

// Failure implements node.StartupFile.
func (f *startupFile) Failure() string {
	failure := f.failure.Load()
	if failure == nil || f.isApplied() {
		return ""
	}
	return *failure
}

// IsTopicPending implements node.StartupFile.
func (f *startupFile) IsTopicPending(name string) bool {
	return !f.isApplied() && f.content.Load().DeclaresTopic(name)
}

// isApplied reports whether the local metadata records the file, and thus contains its changes.
func (f *startupFile) isApplied() bool {
	if f.applied.Load() {
		return true
	}

	if f.node.Load() != nil && f.history.Contains(f.clusterSettings(), *f.digest.Load()) {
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
		f.content.Store(file)
		f.digest.Store(new(file.Digest()))
	}
	return file, err
}

// run retries until the file is applied or ctx is done. It returns an error only if a new cluster
// rejects the file, in which case the node must exit.
func (f *startupFile) run(ctx context.Context, b *broker.Broker, settings map[string]string, log *slog.Logger) error {
	if f.Path == "" {
		return nil
	}

	var rejection error // the last failure that satisfies isRejection
	var firstRejection time.Time
	start := time.Now()
	for retries := 0; !f.isApplied(); retries++ {
		output, err := f.attempt(ctx, b, settings)
		if err == nil {
			log.Info("applied startup file", "file", f.Path, "changes", output)
			f.confirmCluster(log)
			return nil
		}

		if isRejection(err) {
			rejection = err
			firstRejection = cmp.Or(firstRejection, time.Now())
		}
		// An earlier rejection still counts without a quorum, because the other nodes may have
		// exited.
		isRejected := rejection != nil && time.Since(firstRejection) > applyPatience
		image := hooks.Node(b).Image()

		// No client depends on a new cluster, and its operator is watching. In an existing cluster,
		// exiting would let one mistake stop every node that restarts.
		if isRejected && f.isNewCluster(image) {
			return fmt.Errorf("the new cluster rejects the startup file %s: %w", f.Path, rejection)
		}

		if time.Since(start) > applyPatience {
			f.recordFailure(image, err)
		}
		if time.Since(start) > time.Second {
			log.Warn("failed to apply startup file; the node will retry",
				"file", f.Path, "error", err, "changes", output, "serves_clients", f.admitsClients())
		}
		if backoff.Sleep(ctx, backoff.Delay(retries, minApplyBackoff, maxApplyBackoff)) != nil {
			return nil
		}
	}
	log.Info("skipped startup file and its passwords, because it was already applied", "file", f.Path)
	f.confirmCluster(log)
	return nil
}

// isNewCluster reports whether the cluster has nothing that clients could be using.
func (f *startupFile) isNewCluster(image *metadata.Image) bool {
	for name, t := range image.Topics {
		if !t.Internal && !image.RegistryOwns(name) {
			return false
		}
	}
	hasAppliedFile := len(f.history.Entries(image.NodeConfigs[metadata.DefaultNode])) > 0
	return !hasAppliedFile && image.ACLs == nil
}

// recordFailure reports a persistent failure in the node's health. An existing cluster serves
// clients without the file, unless they could then do something that its ACLs forbid.
func (f *startupFile) recordFailure(image *metadata.Image, err error) {
	cause := strings.ReplaceAll(err.Error(), "\n", "; ")
	failure := fmt.Sprintf("cannot apply %s: %.*s", f.Path, maxFailureChars, cause)
	f.failure.Store(&failure)

	lacksACLs := f.content.Load().HasMissingACLs(image.ACLs)
	f.servesWithout.Store(!lacksACLs && !f.isNewCluster(image))
}

// errNoMetadataQuorum marks an attempt that failed before the cluster received the file.
var errNoMetadataQuorum = errors.New("no metadata quorum")

// isRejection reports whether the failure of an attempt can be the file's fault. A timeout cannot,
// and it must not hide the real cause when the other nodes exit during an attempt. Neither can a
// difference, which an initial member may be about to apply.
func isRejection(err error) bool {
	hasNoResult := cli.HasCause(err, kerr.RequestTimedOut) || errors.Is(err, errNoMetadataQuorum)
	return !hasNoResult && !errors.Is(err, apply.ErrDiffers)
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
	if err := commit(metadata.BarrierCommand()); err != nil {
		return "", fmt.Errorf("%w: %w", errNoMetadataQuorum, err)
	}
	if f.isApplied() {
		return "", nil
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
	output, err := f.applyOrCompare(ctx, file, tool, append(opts, kgo.ClientID(f.clientID)))
	if err != nil || f.isApplied() {
		return output, err
	}
	return output, record()
}

// applyOrCompare applies the file, unless the node may be in the wrong cluster. It then succeeds
// only if the cluster already matches the file.
func (f *startupFile) applyOrCompare(
	ctx context.Context, file *apply.StartupFile, tool *cli.Tool, opts []kgo.Opt,
) (output string, err error) {
	n := f.node.Load()
	doubt := f.reasonToDoubt(n.Image(), n.FormedCluster())
	if doubt == "" {
		return file.Apply(ctx, tool, "", opts...)
	}

	output, err = file.Compare(ctx, tool, opts...)
	if errors.Is(err, apply.ErrDiffers) {
		err = fmt.Errorf("%w, and %s: check join, peers and data.dir; if this is the intended cluster, "+
			"run troupe apply -f with the file against another node", apply.ErrDiffers, doubt)
	}
	return output, err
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
