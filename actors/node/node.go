package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/metasync"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/sharemgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/storage"
)

// Node is a running node: its store, journal and links, its replicas, and the Kafka server in
// front. All methods are safe for any goroutine.
type Node struct {
	here   *nodectx.Node
	config Config
	static configdef.Values // parsed config.Settings
	stages latency.Clock
	meters replica.Meters
	ledger inflight.Ledger

	world        World
	store        storage.Store
	journal      Journal
	host         Host
	groups       *coordinator.Host[*group.Coordinator]
	transactions *txnmgr.Transactions
	shares       *sharemgr.Shares
	server       Server
	guard        *authz.Guard    // nil: everybody may do everything
	security     *authn.Security // how clients prove who they are
	quotas       *quota.Keeper
	told         *clientmetrics.Keeper // what clients tell of themselves

	leaders   *leadership.Leaderships
	questions *rpc.Table
	members   *membership.Membership
	hosting   *replicamgr.Hosting
	replicas  *replicamgr.Replicas
	observer  *status.Observer
	space     *logmgr.Space
	operator  *controller.Operator
	upkeep    *logmgr.Upkeep
	producers *replica.Producers
	metaSync  *metasync.Syncer

	ready chan struct{}
}

// Start opens the data directory, listens, and begins to form or to rejoin the cluster. It returns
// once the node listens for its peers; Ready tells when it serves clients.
func Start(c Config) (*Node, error) { return StartIn(Process(), c) }

// StartIn is Start in another world than this process.
func StartIn(w World, c Config) (*Node, error) {
	n, err := build(w, c)
	if err != nil {
		return nil, err
	}
	if err := n.here.Links.Start(receiver{n}); err != nil {
		return nil, errors.Join(fmt.Errorf("listen for the other nodes: %w", err), n.close())
	}
	for _, id := range n.here.ConfiguredPeers() {
		n.here.Links.SetPeer(id, c.Peers[id])
	}
	n.here.Do(n.run)
	n.here.Do(n.hosting.Tick)
	n.here.Do(n.leaders.Gossip)
	n.here.Do(n.space.Watch)
	n.here.Do(n.space.KeepBallast)
	n.here.Do(n.members.DropDamagedStores)
	n.here.Do(func() { n.security.Watch(n.here.Context, n.here) })
	n.here.Do(n.members.TellRuns)
	return n, nil
}

// run brings the node into the cluster and then keeps its replicas in step with the metadata.
func (n *Node) run() {
	if err := n.members.Begin(); err != nil {
		n.here.Fail(err)
		return
	}
	for _, f := range []func(){n.members.Register, n.members.KeepOldBuildsOut, n.firstUsers, n.expireTokens, n.leaders.Balance, n.hosting.ReplaceLost, n.hosting.TellMembers, n.hosting.Assure, n.members.NoticeRemoval, n.operator.Supervise, n.upkeep.Retain, n.upkeep.Clean, n.observer.WatchWaits, n.observer.WatchOutOfService, n.upkeep.Scrub, n.transactions.Watch} {
		n.here.Do(f)
	}
	n.here.Do(func() { n.metaSync.Monitor(n.members.TakeCommitBound) })
	n.hosting.Reconcile()
}

// Ready is closed once the node is a member of the cluster, knows the leader of __meta, and serves
// clients.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Left is closed when the node was removed from the cluster while it ran: it should be stopped, and
// need not be started again.
func (n *Node) Left() <-chan struct{} { return n.members.Left() }

// AwaitFormed implements handler.ReplicaPlacer.
func (n *Node) AwaitFormed(ctx context.Context) error { return n.members.AwaitFormed(ctx) }

// Stages tells where the time of produce requests has gone since the node started.
func (n *Node) Stages() latency.Reading { return n.stages.Read() }

// Clients are connections of clients to this node: see server.Server.
func (n *Node) Clients(find string, most int) []server.Client { return n.server.Clients(find, most) }

// Stop ends the node: clients first, then replicas, journal and store. Hand leaderships over with
// Drain before.
func (n *Node) Stop() error {
	n.here.Stop()
	return n.close()
}

func (n *Node) close() error {
	n.here.Stop()
	var errs []error
	if n.server != nil {
		errs = append(errs, n.server.Close())
	}
	n.here.End()
	if n.groups != nil {
		n.groups.Close()
	}
	if n.transactions != nil {
		n.transactions.Close()
	}
	if n.shares != nil {
		n.shares.Close()
	}
	n.replicas.Stop(n.here)
	if n.here.Links != nil {
		n.here.Links.Stop()
	}
	if n.host != nil {
		n.host.Shutdown()
	}
	if n.journal != nil {
		n.journal.Close()
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	return errors.Join(errs...)
}
