package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// minFollowerReadVersion is the first Fetch version that followers serve (KIP-392).
const minFollowerReadVersion = 11

var errFencedFetch = protocol.Errorf(kerr.NotLeaderForPartition, "this node is fenced")

// IsRackAwareFetch reports whether r is a Fetch request of a consumer that has a client.rack.
func IsRackAwareFetch(r kmsg.Request) bool {
	f, ok := r.(*kmsg.FetchRequest)
	return ok && f.Version >= minFollowerReadVersion && f.Rack != ""
}

// lookupReplica authorizes the fetch of a partition and returns the local replica. A follower serves
// fetches only on a healthy node. A fenced node serves none, and does not report errors that depend
// on its outdated metadata. On error, the result contains the fields that could be resolved.
func (f *fetchState) lookupReplica(image *metadata.Image, cached *cachedPartition) (localPartition, *protocol.Error) {
	local := f.call.Cluster.Health().Local()
	lookup := lookupLeaderReplica
	if f.request.Version >= minFollowerReadVersion && local.Serving() {
		lookup = lookupAnyReplica
	}

	var l localPartition
	t, err := f.authorizedTopic(image, cached.key)
	if err == nil {
		l, err = lookup(f.call.Cluster, t, cached.key.partition, cached.request.CurrentLeaderEpoch)
	}

	if !acceptsClients(local) {
		return l, errFencedFetch
	}
	if err == nil && f.mustReturnToLeader(l.view) {
		return l, errNotLeader(l.partition)
	}
	return l, err
}

// mustReturnToLeader reports whether a consumer that the leader sent to this replica should leave
// it because it lags. Only a rack-aware consumer is redirected; other clients chose the replica.
func (f *fetchState) mustReturnToLeader(v *replica.View) bool {
	return v.Role != replica.Leader && IsRackAwareFetch(f.request) && f.call.Cluster.IsLagging(v)
}

// preferredReadReplica returns another node in the consumer's rack from which it should fetch
// (KIP-392), if this node is the leader.
func (f *fetchState) preferredReadReplica(image *metadata.Image, l localPartition) (metadata.NodeID, bool) {
	if !IsRackAwareFetch(f.request) || l.view.Role != replica.Leader || !image.Broker().RackAware {
		return 0, false
	}

	health := f.call.Cluster.Health()
	return selectReplicaInRack(image, l, f.request.Rack, f.call.ClientID, health.Self,
		func(id metadata.NodeID) bool { return health.Of(id).Serving() })
}

// redirectAfterError returns the preferred read replica to send with err, or -1.
// An error alone does not move franz-go away from a follower while the leader epoch is unchanged.
func (f *fetchState) redirectAfterError(l localPartition, err *protocol.Error) metadata.NodeID {
	if l.partition == nil || !IsRackAwareFetch(f.request) || err.Kafka != kerr.NotLeaderForPartition {
		return -1
	}
	if l.view != nil && l.view.Leader == l.view.Replica {
		return -1 // A new leader is about to serve the fetch, and a fenced leader's successor has a new epoch.
	}
	return alternativeReplica(f.call.Cluster.Health(), l.partition, f.call.leaderHintFor(l.partition).node)
}
