package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/restoremark"
)

const (
	handshakeTimeout       = 500 * time.Millisecond // base timeout of one handshakeRPC call
	handshakeRetryInterval = 50 * time.Millisecond  // delay between handshake rounds
	waitLogInterval        = 5 * time.Second        // interval between log messages about a continuing wait
)

var errBootstrapDisabled = errors.New("cannot form a new cluster, because bootstrap.enabled is false, and this " +
	"node and all nodes in peers and join have empty data directories: restore a directory, add a surviving node " +
	"to join, or enable the setting if all data is lost")

// Start blocks until the local metadata replica can be opened. A new node first bootstraps the
// cluster if that is safe, and joins it otherwise.
func (m *Manager) Start() error {
	if m.nodeCtx.Identity().BootstrapMembers != nil {
		if err := m.checkRollback(); err != nil {
			return err
		}
		if m.nodeCtx.Stopped() {
			return context.Canceled // A rejected clone must not open its replicas.
		}
		if caller, ok := m.nodeCtx.Transport.(transport.DirectCaller); ok {
			m.nodeCtx.StartTask(func() { m.watchForClone(caller) })
		}
	}

	// No peer is verified until this flag is set, so no Raft message is exchanged before the check
	// above.
	m.rollbackChecked.Store(true)

	switch bootstrapped := m.nodeCtx.Identity().BootstrapMembers != nil; {
	case bootstrapped && m.isJoinOnly():
		m.nodeCtx.StartTask(m.confirmMembership)
	case bootstrapped:
		// The disk already belongs to a cluster, so there is nothing to bootstrap or join.
	case m.isJoinOnly():
		if _, err := m.joinCluster(false); err != nil {
			return err
		}
	default:
		if err := m.bootstrapOrJoin(); err != nil {
			return err
		}
	}

	if m.ClaimBootstrap != nil {
		m.nodeCtx.StartTask(m.restoreBootstrapClaim)
	}
	return nil
}

// authorizeBootstrap returns nil if the given disks may form a new cluster. caller may be nil.
//
// Handshakes cannot rule out an existing cluster if all initial members have lost their disks and
// join omits the surviving nodes. The operator can therefore disable the bootstrap, or record it
// outside the disks, as the Helm chart does (ADR 32).
func (m *Manager) authorizeBootstrap(initialMembers map[metadata.NodeID]uint64, caller *transport.Caller) error {
	switch {
	case caller != nil:
		return m.errCalledAsMember(caller)
	case m.DisableBootstrap:
		return errBootstrapDisabled
	case m.ClaimBootstrap == nil:
		return nil
	}

	if err := m.ClaimBootstrap(m.nodeCtx.Context, formatDisks(initialMembers)); err != nil {
		return fmt.Errorf("cannot form a new cluster: %w", err)
	}
	return nil
}

// restoreBootstrapClaim repeats the claim of an existing cluster, in case its record was deleted or
// the disks were moved. A member does not depend on the result.
func (m *Manager) restoreBootstrapClaim() {
	if err := m.ClaimBootstrap(m.nodeCtx.Context, formatDisks(m.nodeCtx.Identity().BootstrapMembers)); err != nil {
		m.nodeCtx.Log.Warn("failed to confirm the cluster's bootstrap record", "error", err)
	}
}

// formatDisks returns the canonical form of the nodes' incarnations. Bootstrap claims persist it.
func formatDisks(incarnations map[metadata.NodeID]uint64) string {
	var all []string
	for _, n := range slices.Sorted(maps.Keys(incarnations)) {
		all = append(all, fmt.Sprintf("%d:%x", n, incarnations[n]))
	}
	return strings.Join(all, ",")
}

// isJoinOnly reports whether the node is configured to join a cluster and never to bootstrap it.
func (m *Manager) isJoinOnly() bool {
	_, isInitialMember := m.nodeCtx.InitialMembers[m.nodeCtx.ID]
	return len(m.Join) > 0 && !isInitialMember
}

// bootstrapOrJoin bootstraps an empty disk as an initial member, or joins if the cluster was
// bootstrapped without this disk. A retired disk has belonged to a cluster, so it always joins.
func (m *Manager) bootstrapOrJoin() error {
	if m.nodeCtx.Identity().RetiredIncarnation != 0 {
		_, err := m.joinCluster(false)
		return err
	}

	initialMembers, err := m.agreeOnInitialMembers()
	var foreign errForeignDisk
	if errors.As(err, &foreign) {
		m.nodeCtx.Log.Info("cluster was bootstrapped without this data directory; requesting to join",
			"peer", foreign.peer)
		_, err = m.joinCluster(false)
		return err
	}
	if err != nil {
		return err
	}
	return m.bootstrapMeta(initialMembers)
}

// newHandshake returns this node's handshake message.
func (m *Manager) newHandshake() handshake {
	id := m.nodeCtx.Identity()
	self := m.nodeCtx.Registration()
	return handshake{
		Node:             m.nodeCtx.ID,
		Incarnation:      id.Incarnation,
		RunID:            id.Run.ID,
		Peers:            formatPeerList(m.nodeCtx.InitialMembers),
		BootstrapMembers: id.BootstrapMembers,
		Retired:          id.RetiredIncarnation != 0,
		Restores:         self.Restores,
		Features:         metadata.Features,
		Control:          self.Control,
		Bulk:             self.Bulk,
	}
}

// agreeOnInitialMembers repeats handshakes until this node may bootstrap, and returns the initial
// members' incarnations.
func (m *Manager) agreeOnInitialMembers() (map[metadata.NodeID]uint64, error) {
	defer m.callers.Close()
	listenUntil := m.beginListening()

	expected := m.expectedMembers()
	m.waitLog.Allow(m.nodeCtx.Now(), "bootstrap", waitLogInterval) // A short wait is not logged.
	for {
		// The caller is read before the handshakes. If it has joined this node's own cluster, they
		// then show that the cluster exists.
		hasListened := !m.nodeCtx.Now().Before(listenUntil)
		caller := m.callers.First()

		connChanged := m.nodeCtx.PeerConnChanged.Changed()
		seeds := m.handshakeAddresses(m.Join)
		responses := m.handshakeAll(expected)
		decision, err := decideBootstrapWithSeeds(m.newHandshake(), expected, responses, seeds)
		if err != nil {
			return nil, err
		}

		// Only a new cluster needs permission. If the cluster exists, it lists this disk as an
		// initial member, and this node merely completes its part of that bootstrap.
		formsCluster := decision.bootstrap && !decision.clusterExists
		mustListen := formsCluster && !hasListened && caller == nil
		if formsCluster && !mustListen {
			if err := m.authorizeBootstrap(decision.initialMembers, caller); err != nil {
				return nil, err
			}
			if err := m.adoptRestores(restoremark.Record{}); err != nil {
				return nil, err
			}
		}
		if decision.bootstrap && !mustListen {
			m.bootstrapHandshakes.Store(&responses)
			return decision.initialMembers, nil
		}

		if m.waitLog.Allow(m.nodeCtx.Now(), "bootstrap", waitLogInterval) {
			m.nodeCtx.Log.Info("waiting for nodes to form the cluster with",
				"nodes", decision.missing, "join", decision.missingSeeds,
				"peers", formatPeerList(m.nodeCtx.InitialMembers))
		}
		if m.nodeCtx.Wait(handshakeRetryInterval, connChanged, m.nodeCtx.Stopping) == 1 {
			return nil, context.Canceled
		}
	}
}

func (m *Manager) expectedMembers() []metadata.NodeID {
	expected := []metadata.NodeID{m.nodeCtx.ID}
	return append(expected, m.nodeCtx.ConfiguredPeers()...)
}

// handshakeAll sends handshakes concurrently and returns the responses received before the timeout.
func (m *Manager) handshakeAll(nodes []metadata.NodeID) map[metadata.NodeID]handshake {
	self := m.newHandshake()
	responses := make(map[metadata.NodeID]handshake)
	var mu sync.Mutex
	var calls []func()
	for _, peer := range nodes {
		if peer == m.nodeCtx.ID {
			continue
		}
		calls = append(calls, func() {
			if resp, ok := m.handshakePeer(peer, self); ok {
				mu.Lock()
				defer mu.Unlock()
				responses[peer] = resp
			}
		})
	}

	actors.RunConcurrently(m.nodeCtx, calls...)
	return responses
}

// handshakeAddresses sends handshakes to control addresses concurrently. The result has nil for
// each address that did not respond before the timeout.
func (m *Manager) handshakeAddresses(addresses []string) map[string]*handshake {
	if len(addresses) == 0 {
		return nil
	}

	self := m.newHandshake()
	responses := make(map[string]*handshake)
	var mu sync.Mutex
	var calls []func()
	for _, address := range addresses {
		responses[address] = nil
		calls = append(calls, func() {
			resp, err := m.handshakeAddress(address, self)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses[address] = &resp
			}
		})
	}

	actors.RunConcurrently(m.nodeCtx, calls...)
	return responses
}

func (m *Manager) handshakeAddress(address string, self handshake) (handshake, error) {
	ctx, end := m.seedTimeouts.Begin(m.nodeCtx.Context, m.nodeCtx, address, handshakeTimeout)
	defer end()
	return m.callHandshake(ctx, address, self)
}

// callHandshake sends a handshake to a control address. It fails for a node of another copy.
func (m *Manager) callHandshake(ctx context.Context, address string, self handshake) (handshake, error) {
	other, err := handshakeRPC.CallWith(self, func(body []byte) ([]byte, error) {
		return m.callAddress(ctx, address, handshakeRPC.Name, body)
	})
	if err != nil {
		return handshake{}, err
	}
	return other, m.checkSenderIsSameCopy(other)
}

// handshakeRPC exchanges node and cluster identities.
var handshakeRPC = rpc.Method[handshake, handshake]{Name: "handshake", AllowUnverified: true}

func (m *Manager) handshakePeer(peer metadata.NodeID, self handshake) (handshake, bool) {
	self.HasQuorum = m.nodeCtx.MetaLeader() >= 0
	self.ReceiverIsMember = self.HasQuorum && m.nodeCtx.Image().Nodes[peer] != nil

	ctx, end := m.handshakeTimeouts.Begin(m.nodeCtx.Context, m.nodeCtx, peer, handshakeTimeout)
	defer end()
	h, err := handshakeRPC.Call(ctx, m.nodeCtx.Transport, peer, self)
	return h, err == nil && m.checkSenderIsSameCopy(h) == nil
}

// bootstrapMeta writes the metadata replica and then persists the initial members. After a crash in
// between, the same bootstrap is repeated.
func (m *Manager) bootstrapMeta(initialMembers map[metadata.NodeID]uint64) error {
	if _, err := replicamgr.State(m.Disk, metadata.MetaReplica(m.nodeCtx.ID)); err != nil {
		replicamgr.Write(m.nodeCtx, m.Writer, []storage.Append{bootstrapMetaAppend(m.nodeCtx.ID, initialMembers)})
	}

	if err := m.updateRecord(func(id *storage.Node) { id.BootstrapMembers = initialMembers }); err != nil {
		return err
	}
	m.nodeCtx.Log.Info("bootstrapped the metadata Raft group", "initial_members", len(initialMembers))
	return nil
}
