package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	handshakeTimeout       = 500 * time.Millisecond // timeout of one handshakeRPC call
	handshakeRetryInterval = 50 * time.Millisecond  // delay between handshake rounds
	waitLogInterval        = 5 * time.Second        // interval between log messages about a continuing wait
)

// Start opens the local metadata replica. A new node first bootstraps the cluster if that is safe,
// and joins it otherwise.
func (m *Membership) Start() error {
	if m.here.Identity().BootstrapMembers != nil {
		if err := m.checkRollback(); err != nil {
			return err
		}
	}
	m.proved.Store(true)
	switch bootstrapped := m.here.Identity().BootstrapMembers != nil; {
	case bootstrapped && len(m.Join) > 0:
		m.here.StartTask(m.confirmMembership)
	case bootstrapped:
	case len(m.Join) > 0:
		if _, err := m.joinCluster(false); err != nil {
			return err
		}
	default:
		if err := m.bootstrapOrJoin(); err != nil {
			return err
		}
	}
	return m.Hosting.OpenMeta()
}

// bootstrapOrJoin bootstraps an empty disk as an initial member, or joins if the cluster was
// bootstrapped without this disk. A retired disk has belonged to a cluster, so it always joins.
func (m *Membership) bootstrapOrJoin() error {
	if m.here.Identity().RetiredIncarnation != 0 {
		_, err := m.joinCluster(false)
		return err
	}
	initialMembers, err := m.agreeOnInitialMembers()
	if foreign := (errForeignDisk{}); errors.As(err, &foreign) {
		m.here.Log.Info("cluster was bootstrapped without this data directory; requesting to join", "peer", foreign.peer)
		_, err = m.joinCluster(false)
		return err
	}
	if err != nil {
		return err
	}
	return m.bootstrapMeta(initialMembers)
}

// newHandshake returns this node's handshake message.
func (m *Membership) newHandshake() handshake {
	id := m.here.Identity()
	return handshake{
		Node: m.here.ID, Incarnation: id.Incarnation,
		Peers: formatPeerList(m.here.InitialMembers), BootstrapMembers: id.BootstrapMembers, Clock: m.here.Now().UnixMilli(),
		Features: metadata.Features,
	}
}

// agreeOnInitialMembers repeats handshakes until this node may bootstrap, and returns the initial
// members' incarnations.
func (m *Membership) agreeOnInitialMembers() (map[metadata.NodeID]uint64, error) {
	expected := m.expectedMembers()
	reported := m.here.Now()
	for {
		next := m.here.PeerConnChanged.Changed()
		responses := m.handshakeAll(expected)
		d, err := decideBootstrap(m.newHandshake(), expected, responses)
		if err != nil {
			return nil, err
		}
		if d.bootstrap {
			m.greeting.Store(&responses)
			return d.initialMembers, nil
		}
		if m.here.Now().Sub(reported) > waitLogInterval {
			m.here.Log.Info("waiting for nodes to form the cluster with", "nodes", d.missing, "peers", formatPeerList(m.here.InitialMembers))
			reported = m.here.Now()
		}
		if m.here.Wait(handshakeRetryInterval, next, m.here.Stopping) == 1 {
			return nil, context.Canceled
		}
	}
}

func (m *Membership) expectedMembers() []metadata.NodeID {
	expected := []metadata.NodeID{m.here.ID}
	return append(expected, m.here.ConfiguredPeers()...)
}

// handshakeAll sends handshakes concurrently and returns the responses received before the timeout.
func (m *Membership) handshakeAll(nodes []metadata.NodeID) map[metadata.NodeID]handshake {
	self := m.newHandshake()
	responses := make(map[metadata.NodeID]handshake)
	var mu sync.Mutex
	var calls []func()
	for _, peer := range nodes {
		if peer == m.here.ID {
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
	actors.RunConcurrently(m.here, calls...)
	return responses
}

// PeerClocks returns the clocks of the nodes that respond to a handshake, in Unix milliseconds.
func (m *Membership) PeerClocks(nodes []metadata.NodeID) map[metadata.NodeID]int64 {
	all := make(map[metadata.NodeID]int64)
	for id, h := range m.handshakeAll(nodes) {
		all[id] = h.Clock
	}
	return all
}

// handshakeRPC exchanges node and cluster identities.
var handshakeRPC = rpc.Method[handshake, handshake]{Name: "hello", AllowUnverified: true}

func (m *Membership) handshakePeer(peer metadata.NodeID, self handshake) (handshake, bool) {
	ctx, cancel := m.here.Timeout(m.here.Context, handshakeTimeout)
	defer cancel()
	h, err := handshakeRPC.Call(ctx, m.here.Transport, peer, self)
	return h, err == nil
}

// bootstrapMeta writes the metadata replica and then persists the initial members. After a crash in
// between, the same bootstrap is repeated.
func (m *Membership) bootstrapMeta(initialMembers map[metadata.NodeID]uint64) error {
	if _, err := m.Hosting.State(metadata.MetaReplica(m.here.ID)); err != nil {
		m.Hosting.Write([]storage.Append{bootstrapMetaAppend(m.here.ID, initialMembers)})
	}
	if err := m.updateRecord(func(id *storage.Node) { id.BootstrapMembers = initialMembers }); err != nil {
		return err
	}
	m.here.Log.Info("bootstrapped the metadata Raft group", "initial_members", len(initialMembers))
	return nil
}
