package archiver

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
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
		if a.Bucket == nil {
			return rpc.Empty{}, errNoObjectStore
		}
		_, err := a.Bucket.Get(a.node.Context, r.key(from), 0, -1)
		return rpc.Empty{}, err
	})
}

// requireSharedBucket returns an error unless a majority of the group's replicas use this node's
// bucket (ADR 26). Otherwise, local retention could replace the replicated records with an object
// that only this node can read.
//
// Each probe has a new key, so a peer cannot pass with a copy of the bucket. A confirmation is
// valid for all partitions until this node restarts.
func (s *services) requireSharedBucket(group storage.RaftGroupID) error {
	peers := s.peersToProbe(group)
	if len(peers) == 0 {
		return nil
	}
	if err := s.owner.CheckFormat(s.node.Context); err != nil {
		return err
	}

	probe := probeRequest{actors.Random()}
	key := probe.key(s.node.ID)
	if err := s.Bucket.Put(s.node.Context, key, []byte(key)); err != nil {
		return err
	}

	errs := s.probePeers(peers, probe)
	_ = s.Bucket.Delete(s.node.Context, key) // The startup check and the collector report failing deletions.

	// A failed probe is an error only if the confirmed nodes are still not a majority.
	for i, err := range errs {
		if err != nil && len(s.peersToProbe(group)) > 0 {
			return fmt.Errorf("uploads are paused until a majority of the replicas can read this node's objects; "+
				"object.store.url must identify the same bucket on all nodes: node %d: %w", peers[i], err)
		}
	}
	return nil
}

// peersToProbe returns the unconfirmed nodes of a Raft group, or nil if a majority is confirmed.
func (s *services) peersToProbe(group storage.RaftGroupID) (peers []metadata.NodeID) {
	members := s.node.Members(group)
	for _, m := range members {
		if m.Node != s.node.ID && !s.sharesBucket.Has(m.Node) {
			peers = append(peers, m.Node)
		}
	}

	majorityConfirmed := 2*len(peers) < len(members)
	if majorityConfirmed {
		return nil
	}
	return peers
}

// probePeers records the peers that can read the probe object, and returns the result for each
// peer.
func (s *services) probePeers(peers []metadata.NodeID, probe probeRequest) []error {
	ctx, cancel := s.node.Timeout(s.node.Context, s.requestTimeout())
	defer cancel()

	errs := make([]error, len(peers))
	actors.RunInBatches(s.node, len(peers), len(peers), func(i int) {
		_, errs[i] = probeRPC.Call(ctx, s.node.Transport, peers[i], probe)
		if errs[i] == nil {
			s.sharesBucket.Set(peers[i], true)
		}
	})
	return errs
}
