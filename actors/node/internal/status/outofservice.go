package status

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// outOfServiceEvery is how often nodes are asked for replicas that are out of service.
const outOfServiceEvery = 5 * time.Second

// WatchOutOfService asks the nodes of what waits here for long, though enough of them are up, which
// of their replicas are out of service, until the node stops. These do not vote, and may be kept as
// long as nobody leads.
func (o *Observer) WatchOutOfService() {
	o.here.Every(outOfServiceEvery, func(time.Time) {
		ctx, cancel := o.here.Timeout(o.here.Context, reportWithin)
		defer cancel()
		var each []func()
		for _, id := range o.suspects() {
			each = append(each, func() {
				if all, ok := o.quarantinedOf(ctx, id); ok {
					var replicas []storage.ReplicaID
					for _, q := range all {
						replicas = append(replicas, q.Replica)
					}
					o.outOfService.Store(id, replicas)
				}
			})
		}
		actors.RunConcurrently(o.here, each...)
	})
}

// quarantinedQuestion asks a node which of its replicas are out of service. A whole report takes a
// turn of many replicas: where things wait because processors are short, they would wait longer.
var quarantinedQuestion = rpc.Method[rpc.Empty, []health.Quarantined]{Name: "quarantined"}

func (o *Observer) quarantinedAsked(metadata.NodeID, rpc.Empty) ([]health.Quarantined, error) {
	return o.quarantined(), nil
}

// quarantinedOf asks a node that; one of an older build, which refuses the question, for a report.
func (o *Observer) quarantinedOf(ctx context.Context, id metadata.NodeID) (_ []health.Quarantined, ok bool) {
	if id == o.here.ID {
		return o.quarantined(), true
	}
	all, err := quarantinedQuestion.Call(ctx, o.here.Transport, id, rpc.Empty{})
	if errors.As(err, new(*transport.RemoteError)) {
		r, ok := o.reportOf(ctx, id)
		return r.Quarantined, ok
	}
	return all, err == nil
}

// suspects are the nodes that are up and hold what waits, where no node that is down explains it.
func (o *Observer) suspects() []metadata.NodeID {
	image, nodes := o.here.Image(), make(map[metadata.NodeID]bool)
	for _, w := range o.waits.list() {
		p := image.RaftGroup(w.RaftGroup)
		if p == nil || len(absent(p, o.up)) > 0 {
			continue
		}
		for _, r := range p.Replicas {
			if o.up(r) {
				nodes[r.Node] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// up reports whether the node of a replica is up.
func (o *Observer) up(r metadata.Replica) bool { return o.here.Alive(r.Node) }

// serves reports whether a replica can vote, by the last word of its node.
func (o *Observer) serves(r metadata.Replica) bool {
	told, _ := o.outOfService.Load(r.Node)
	out, _ := told.([]storage.ReplicaID)
	return o.up(r) && !slices.Contains(out, r.ID)
}

// absent returns the nodes of the voters that cannot vote if too few can, else none.
func absent(p *metadata.Partition, can func(metadata.Replica) bool) (nodes []metadata.NodeID) {
	voters := 0
	for _, r := range p.Replicas {
		if r.Role != metadata.Voter {
			continue
		}
		if voters++; !can(r) {
			nodes = append(nodes, r.Node)
		}
	}
	if voters-len(nodes) > voters/2 {
		return nil
	}
	slices.Sort(nodes)
	return nodes
}
