package trafficmon

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// connectionsRequest holds the arguments of Options.Clients.
type connectionsRequest struct {
	Filter string `json:"Filter"`
	Limit  int    `json:"Limit"`
}

// connectionsRPC lists the receiver's client connections. A node without it counts as missing.
var connectionsRPC = rpc.Method[connectionsRequest, []adminapi.Connection]{Name: "connections"}

// connectionsTimeout limits the wait for the connections of a peer.
const connectionsTimeout = 10 * time.Second

// Connections returns up to limit client connections of this node that match filter, oldest first.
func (m *Monitor) Connections(filter string, limit int) []adminapi.Connection {
	all := []adminapi.Connection{}
	for _, c := range m.options.Clients(filter, limit) {
		all = append(all, adminapi.Connection{
			Node: new(int32(m.nodeCtx.ID)), Listener: c.Listener, Address: c.Address, Principal: c.Principal,
			ClientID: c.ClientID, Software: c.Software, Mechanism: c.Mechanism, ConnectedAt: c.Since,
			InFlightRequests: c.Waiting,
		})
	}
	return all
}

func (m *Monitor) handleConnections(_ metadata.NodeID, r connectionsRequest) ([]adminapi.Connection, error) {
	return m.Connections(r.Filter, r.Limit), nil
}

// ClusterConnections is like Connections for all nodes, and names those that do not respond.
func (m *Monitor) ClusterConnections(ctx context.Context, filter string, limit int) adminapi.ConnectionList {
	ctx, cancel := m.nodeCtx.Timeout(ctx, connectionsTimeout)
	defer cancel()

	isSelf := func(id metadata.NodeID) bool { return id == m.nodeCtx.ID }
	peers := slices.DeleteFunc(slices.Sorted(maps.Keys(m.nodeCtx.Image().Nodes)), isSelf)
	byPeer := make([][]adminapi.Connection, len(peers))
	responded := make([]bool, len(peers))
	actors.RunInBatches(m.nodeCtx, len(peers), len(peers), func(i int) {
		if m.nodeCtx.Alive(peers[i]) {
			var err error
			byPeer[i], err = connectionsRPC.Call(ctx, m.options.RPCs, peers[i], connectionsRequest{filter, limit})
			responded[i] = err == nil
		}
	})

	list := adminapi.ConnectionList{MissingNodes: []int32{}}
	all := m.Connections(filter, limit)
	for i, id := range peers {
		all = append(all, byPeer[i]...)
		if !responded[i] {
			list.MissingNodes = append(list.MissingNodes, int32(id))
		}
	}

	slices.SortStableFunc(all, func(a, b adminapi.Connection) int { return a.ConnectedAt.Compare(b.ConnectedAt) })
	list.Connections = all[:min(len(all), limit)]
	return list
}
