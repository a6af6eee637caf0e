package eventlog

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Peers logs and tracks peer outages. The zero value is ready, and it is safe for concurrent use.
type Peers struct {
	outages sync.Map // metadata.NodeID to outage
}

type outage struct {
	since    time.Time
	graceful bool
}

// Connected logs a new connection, with the duration of the preceding outage.
func (p *Peers) Connected(log *slog.Logger, now time.Time, peer metadata.NodeID) {
	if o, ok := p.outages.LoadAndDelete(peer); ok {
		log.Info("peer node is reachable again", "event", "node.recovered", "peer", peer,
			"downtime", now.Sub(o.(outage).since).Round(time.Millisecond))
		return
	}
	log.Info("connected to peer node", "event", "node.connected", "peer", peer)
}

// Disconnected logs the start of an outage, with the topics that have a replica on the peer.
func (p *Peers) Disconnected(
	log *slog.Logger, now time.Time, image *metadata.Image, peer metadata.NodeID, graceful bool,
) {
	_, known := p.outages.LoadOrStore(peer, outage{since: now, graceful: graceful})
	if known {
		return
	}

	// Failover waits for this call, so it does not format or sort partition names.
	var topics []string
	onPeer := func(r metadata.Replica) bool { return r.Node == peer }
	hasReplicaOnPeer := func(p *metadata.Partition) bool { return slices.ContainsFunc(p.Replicas, onPeer) }
	for name, t := range image.Topics {
		if slices.ContainsFunc(t.Partitions, hasReplicaOnPeer) {
			topics = append(topics, name)
		}
	}

	e := event{level: slog.LevelWarn, name: "node.lost",
		message: "lost connection to peer node: it has failed or is unreachable"}
	if graceful {
		e = event{level: slog.LevelInfo, name: "node.stopped", message: "peer node shut down gracefully"}
	}
	e.log(log, nil, "peer", peer, "topics", joinNames(topics, maxTopics))
}

// Outages returns the current outages by peer.
func (p *Peers) Outages(now time.Time) map[metadata.NodeID]clusterhealth.Outage {
	all := map[metadata.NodeID]clusterhealth.Outage{}
	for peer, value := range p.outages.Range {
		o := value.(outage)
		all[peer.(metadata.NodeID)] = clusterhealth.Outage{Duration: now.Sub(o.since), Graceful: o.graceful}
	}
	return all
}
