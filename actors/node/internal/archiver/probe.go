package archiver

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// probeRPC succeeds if the receiver can read the caller's probe object from its own bucket.
var probeRPC = rpc.Method[probeRequest, rpc.Empty]{Name: "bucket-probe"}

type probeRequest struct {
	Nonce uint64 `json:"Nonce"`
}

func (r probeRequest) key(writer metadata.NodeID) string {
	return fmt.Sprintf("checks/probe-%d-%x", writer, r.Nonce)
}

// RegisterRPCs registers the handler for the peers' bucket probes.
func (a *Archiver) RegisterRPCs(t *rpc.Registry) {
	probeRPC.HandleInGoroutine(t, func(from metadata.NodeID, r probeRequest) (rpc.Empty, error) {
		if a.node.Bucket == nil {
			return rpc.Empty{}, errNoObjectStore
		}
		_, err := a.node.Bucket.Get(a.node.Context, r.key(from), 0, -1)
		return rpc.Empty{}, err
	})
}

// requireSharedBucket returns an error unless a majority of the group's replicas use this node's
// bucket (ADR 93). Otherwise, local retention could replace the replicated records with an object
// that only this node can read.
func (a *Archiver) requireSharedBucket(group storage.RaftGroupID) error {
	peers := a.peersToProbe(group)
	if len(peers) == 0 {
		return nil
	}
	if err := a.owner.CheckFormat(a.node.Context); err != nil {
		return err
	}
	probe := probeRequest{a.nextNonce()}
	key := probe.key(a.node.ID)
	if err := a.node.Bucket.Put(a.node.Context, key, []byte(key)); err != nil {
		return err
	}
	errs := a.probePeers(peers, probe)
	_ = a.node.Bucket.Delete(a.node.Context, key) // The startup check and the collector report failing deletions.
	for i, err := range errs {
		if err != nil && len(a.peersToProbe(group)) > 0 {
			return fmt.Errorf("uploads are paused until a majority of the replicas can read this node's objects; "+
				"object.store.url must identify the same bucket on all nodes: node %d: %w", peers[i], err)
		}
	}
	return nil
}

// peersToProbe returns the unconfirmed nodes of a Raft group, or nil if a majority is confirmed.
func (a *Archiver) peersToProbe(group storage.RaftGroupID) (peers []metadata.NodeID) {
	members := a.node.Members(group)
	for _, m := range members {
		if m.Node != a.node.ID && !a.sharesBucket.Has(m.Node) {
			peers = append(peers, m.Node)
		}
	}
	if 2*len(peers) < len(members) {
		return nil
	}
	return peers
}

// probePeers records the peers that can read the probe object, and returns the result for each
// peer.
func (a *Archiver) probePeers(peers []metadata.NodeID, probe probeRequest) []error {
	ctx, cancel := a.node.Timeout(a.node.Context, a.requestTimeout())
	defer cancel()
	errs, calls := make([]error, len(peers)), make([]func(), len(peers))
	for i, peer := range peers {
		calls[i] = func() {
			if _, errs[i] = probeRPC.Call(ctx, a.node.Transport, peer, probe); errs[i] == nil {
				a.sharesBucket.Set(peer, true)
			}
		}
	}
	actors.RunConcurrently(a.node, calls...)
	return errs
}
