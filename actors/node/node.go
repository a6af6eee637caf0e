package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Node is a running broker node. All methods are safe for concurrent use.
type Node struct {
	State
	Monitor
	Admin

	local     *services
	lifecycle *lifecycle
	receiver  receiver
	server    Server
	security  *authn.Security
	backups   backup.Service
	mirrors   mirror.Admin
	replicas  *replicamgr.Manager
	store     storage.Store
	stages    *latency.Recorder
	ready     <-chan struct{}
}

// State is the part of handler.Cluster that the broker and tests use.
type State interface {
	handler.MetadataStore
	handler.TxnParticipant
	Self() metadata.NodeID
	Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR
	Replica(storage.RaftGroupID) *replica.Ref
	Authorizer() authz.Authorizer
	InFlight() *inflight.Counters
}

// Start opens the data directory, binds the listeners and begins to bootstrap or rejoin the
// cluster. It returns once the node accepts peer connections. Use Ready to wait until it serves
// clients.
func Start(c Config) (*Node, error) { return StartWithEnv(DefaultEnv(), c) }

// StartWithEnv is like Start but runs in the given environment, such as the simulator.
func StartWithEnv(env Env, c Config) (*Node, error) {
	n, err := newNode(env, c)
	if err != nil {
		return nil, err
	}
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return n, nil
}

func (n *Node) start() error {
	nodeCtx := n.local.nodeCtx
	startTransport := func() error { return nodeCtx.Transport.Start(n.receiver) }
	if err := nodeCtx.RunAs("peer transport", startTransport); err != nil {
		return fmt.Errorf("listen for the other nodes: %w", err)
	}

	// The registration is built after the transport has started, because it contains the ports that
	// were actually bound.
	nodeCtx.SetRegistration(n.registration())
	if err := n.local.members.ConnectToConfiguredPeers(); err != nil {
		return err
	}

	n.lifecycle.start()
	return nil
}

// Ready returns a channel that is closed once the node is a cluster member, knows the leader of the
// metadata Raft group and serves clients.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Removed is closed when the running node is removed from the cluster. The caller should stop the
// node and need not restart it.
func (n *Node) Removed() <-chan struct{} { return n.local.members.Removed() }

// FormedCluster reports whether the node's disk is one of those that bootstrapped its cluster.
func (n *Node) FormedCluster() bool {
	id := n.local.nodeCtx.Identity()
	return id.BootstrapMembers[id.NodeID] == id.Incarnation
}

// HealthView returns this node's view of the health of all nodes.
func (n *Node) HealthView() *nodehealth.View { return n.local.nodeCtx.Health() }

// Stages returns the cumulative latency of produce requests by stage.
func (n *Node) Stages() latency.Snapshot { return n.stages.Read() }

// HTTPMemory returns the memory budgets for the node's HTTP servers.
func (n *Node) HTTPMemory() server.HTTPMemory { return n.server.HTTPMemory() }

// Store returns the node's store for inspection. The caller must not write to it.
func (n *Node) Store() storage.Store { return n.store }

// Security returns the node's client authentication configuration.
func (n *Node) Security() *authn.Security { return n.security }

// Drain transfers all leaderships away and declines new ones, so that the node can stop without
// downtime. It returns when no transferable leadership remains or ctx is done.
// It does nothing if controlled.shutdown.enable is false.
func (n *Node) Drain(ctx context.Context) error {
	if !n.local.Setting("controlled.shutdown.enable").Bool() {
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.local.nodeCtx.Context, cancel)() // a failed node cannot transfer leaderships

	return n.local.leaders.Drain(ctx, n.receiver.liveness.AnnounceShutdown)
}

// CheckpointAll prepares the replicas for a shutdown, so that a corrupt entry cannot prevent their
// restart. It returns early if ctx is done.
func (n *Node) CheckpointAll(ctx context.Context) { n.replicas.CheckpointAll(ctx) }

// Fail reports an unrecoverable error that was detected outside the node. See Config.Fatal.
func (n *Node) Fail(err error) { n.local.nodeCtx.ReportFatal(err) }

// Stop closes the client connections, waits for the tasks and closes the remaining components. Call
// Drain first to transfer leaderships.
func (n *Node) Stop() error { return n.lifecycle.close() }

// TopicDefault returns the value of a topic setting for topics that do not override it. The setting
// must exist.
func (n *Node) TopicDefault(name string) string {
	return n.local.TopicSetting(&metadata.Topic{}, name).Text()
}

// IsBrokerDown reports whether address is the advertised host:port of failed nodes only. A
// replacement can reuse the address of a failed node.
func (n *Node) IsBrokerDown(address string) (down bool) {
	for id, peer := range n.local.Image().Nodes {
		for _, l := range peer.Listeners {
			if net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))) != address {
				continue
			}

			if n.local.Alive(id) {
				return false
			}
			down = true
		}
	}
	return down
}
