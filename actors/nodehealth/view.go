package nodehealth

import (
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// State classifies a node. If several states apply, the node has the first.
type State uint8

// The states of a node.
const (
	Down     State = iota // a peer that is disconnected or silent
	Stale                 // persistently lacks committed metadata, and is therefore fenced
	Isolated              // reaches neither a metadata leader nor a cluster quorum
	Impaired              // has a faulty disk, link or component, or rejects clients
	Healthy
)

// Rejection specifies the clients that a node rejects.
type Rejection uint8

// The extents of a rejection.
const (
	RejectsNone Rejection = iota
	RejectsSome           // the clients of one listener
	RejectsAll
)

// Status is the health of one node, as the local node sees it. The zero value is an unknown node.
type Status struct {
	State State
	// Cause describes the fault and its remedy if the node is stale, isolated or impaired.
	Cause string
	// Stopping is true if the node has announced a shutdown. It remains true while the node is down.
	Stopping bool
	// RejectsAllClients is true if the node is a peer that is impaired because none of its listeners
	// serves clients.
	RejectsAllClients bool
	// OnlyRejectsClients is true if the node is the local node, and is impaired for no other reason
	// than that it rejects clients.
	OnlyRejectsClients bool
	// Overloaded is true if the node has recently been short of CPU time.
	Overloaded bool
	// Starved is true if the node's timers are persistently late, as under a CPU limit. A node that is
	// only busy is overloaded, but not starved. Starvation affects only the diagnosis.
	Starved bool
	// SlowDiskLatency is the latency of the local node's disk while that disk is impaired, and 0
	// otherwise.
	SlowDiskLatency time.Duration
	// DownFor is the time since the node went down, or since the local node started. UpFor is the
	// time since it came up. Both exclude pauses of the local node.
	DownFor, UpFor time.Duration
	// HoldDown is the time for which the node must still be healthy before leadership returns to it.
	HoldDown time.Duration
}

// Alive reports whether the node is the local node or a responsive peer.
func (s Status) Alive() bool { return s.State != Down }

// Serving reports whether clients should be directed to the node.
func (s Status) Serving() bool { return s.State == Healthy }

// CanLead reports whether the node may hold leaderships. An isolated node may, because it reaches no
// better node, and Raft deposes the leaders that lack a quorum.
func (s Status) CanLead() bool { return (s.State == Healthy || s.State == Isolated) && !s.Stopping }

// Stable reports whether the node may receive leaderships that another node could retain.
func (s Status) Stable() bool { return s.CanLead() && s.HoldDown == 0 && !s.Overloaded }

// View is the health of all nodes, as one node sees it. It must not be modified.
type View struct {
	Self  metadata.NodeID
	Nodes map[metadata.NodeID]Status // includes Self
	// FailingOver is true shortly after a peer or one of its links has failed, when elections are expected.
	FailingOver bool
}

// HealthyView returns a View in which the given nodes are healthy and all others are down.
func HealthyView(self metadata.NodeID, peers ...metadata.NodeID) *View {
	v := &View{Self: self, Nodes: map[metadata.NodeID]Status{self: {State: Healthy}}}
	for _, id := range peers {
		v.Nodes[id] = Status{State: Healthy}
	}
	return v
}

// Of returns the status of a node. An unknown node is down.
func (v *View) Of(id metadata.NodeID) Status { return v.Nodes[id] }

// Local returns the status of the local node, which is never down.
func (v *View) Local() Status { return v.Nodes[v.Self] }
