package supervisor

import (
	"iter"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Status describes the nodes and the running and queued reassignments.
type Status struct {
	Nodes       []NodeStatus     `json:"Nodes"`
	Running     []MoveStatus     `json:"Running"`
	Planned     []Move           `json:"Planned"`            // not started, in priority order
	BytesLeft   int64            `json:"BytesLeft"`          // for running reassignments
	BytesPerSec float64          `json:"BytesPerSec"`        // received by the running reassignments
	Rejected    []RejectedChange `json:"Rejected,omitempty"` // commands that await a retry
	// Recovering lists the nodes whose replicas are catching up or being rebuilt.
	Recovering []backlog.Recovery `json:"Recovering,omitempty"`
}

// RejectedChange is a planned command that the metadata state machine rejected.
type RejectedChange struct {
	Subject string  `json:"Subject"`
	Reason  string  `json:"Reason"`
	Seconds float64 `json:"Seconds"` // until the next attempt
}

// NodeStatus describes one node's state and load.
type NodeStatus struct {
	ID       metadata.NodeID `json:"ID"`
	State    string          `json:"State"`
	Up       bool            `json:"Up"` // reachable from the metadata leader; set by Actor.Status
	Rack     string          `json:"Rack,omitempty"`
	Version  string          `json:"Version,omitempty"`
	Replicas int             `json:"Replicas"` // including incoming and departing replicas
	Leaders  int             `json:"Leaders"`  // partitions that prefer it as leader
	Bytes    int64           `json:"Bytes"`    // approximate size of its replicas
	Meta     string          `json:"Meta"`     // metadata role: voter, learner or none
	Drain    *DrainStatus    `json:"Drain,omitempty"`
	// CooldownSeconds is the remaining time for which the node receives only mandatory moves.
	CooldownSeconds int `json:"CooldownSeconds,omitempty"`
}

// DrainStatus is the progress of a node drain.
type DrainStatus struct {
	Partitions int     `json:"Partitions"` // partitions still on the node
	Bytes      int64   `json:"Bytes"`      // approximate data left to copy
	Seconds    float64 `json:"Seconds"`    // estimated time remaining; -1 if unknown
}

// MoveStatus is the progress of a running reassignment.
type MoveStatus struct {
	Topic     string            `json:"Topic"`
	Partition int32             `json:"Partition"`
	To        []metadata.NodeID `json:"To"`   // nodes gaining a replica
	From      []metadata.NodeID `json:"From"` // nodes losing a replica
	// Done is the fraction of the log on the slowest new replica, or -1 without a leader report.
	Done       float64 `json:"Done"`
	BytesLeft  int64   `json:"BytesLeft"`
	WaitReason string  `json:"WaitReason,omitempty"` // condition that the leader is waiting for
	// RejectedChanges counts the configuration changes that Raft ignored and the leader retried.
	RejectedChanges int `json:"RejectedChanges,omitempty"`
	// Stalled is the reason that the move cannot complete, if any. Stalled moves do not count
	// against the limits.
	Stalled string `json:"Stalled,omitempty"`
}

// allPartitions iterates over all topic partitions by topic name and index. It excludes the
// metadata Raft group.
func allPartitions(i *metadata.Image) iter.Seq[*metadata.Partition] {
	return func(yield func(*metadata.Partition) bool) {
		for _, name := range slices.Sorted(maps.Keys(i.Topics)) {
			for _, p := range i.Topics[name].Partitions {
				if !yield(p) {
					return
				}
			}
		}
	}
}

func (s *Supervisor) buildStatus(in Input) Status {
	out := Status{
		Planned:     s.planned,
		BytesLeft:   s.transfers.moves.round.missing,
		BytesPerSec: max(0, s.transfers.moves.window.Rate()),
		Rejected:    s.rejectedChanges(),
		Recovering:  s.transfers.recoveringNodes(),
	}

	nodes := make(map[metadata.NodeID]*NodeStatus)
	for _, id := range slices.Sorted(maps.Keys(in.Image.Nodes)) {
		nodes[id] = newNodeStatus(in, in.Image.Nodes[id])
		nodes[id].CooldownSeconds = int(max(s.cooldowns[id].until-s.clock, 0))
	}

	for p := range allPartitions(in.Image) {
		bytes := s.transfers.logBytes(p.RaftGroup)
		for i, n := range p.Nodes() {
			node := nodes[n]
			if node == nil {
				continue
			}

			node.Replicas++
			node.Bytes += bytes
			if i == 0 {
				node.Leaders++
			}
			if node.Drain != nil {
				node.Drain.Partitions++
				node.Drain.Bytes += s.bytesToDrain(p, bytes)
			}
		}

		if p.IsReconfiguring() {
			out.Running = append(out.Running, s.moveStatus(in, p))
		}
	}

	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		out.Nodes = append(out.Nodes, *nodes[id])
	}
	return out
}

// bytesToDrain returns the bytes to copy before a replica of p can be removed. It is the full size
// if the reassignment has not started.
func (s *Supervisor) bytesToDrain(p *metadata.Partition, bytes int64) int64 {
	if p.IsReconfiguring() {
		return s.transfers.remainingBytes(p)
	}
	return bytes
}

func newNodeStatus(in Input, n *metadata.Node) *NodeStatus {
	s := &NodeStatus{
		ID:      n.ID,
		State:   n.State.String(),
		Rack:    n.Rack,
		Version: n.Version,
		Meta:    "none",
	}
	if n.State == metadata.Draining {
		s.Drain = &DrainStatus{}
	}

	if in.Image.Meta == nil {
		return s
	}
	for _, r := range in.Image.Meta.Replicas {
		if r.Node != n.ID {
			continue
		}

		switch {
		case r.Role == metadata.Voter && !r.Pending:
			s.Meta = "voter"
		default:
			s.Meta = "learner"
		}
	}
	return s
}

func (s *Supervisor) moveStatus(in Input, p *metadata.Partition) MoveStatus {
	m := MoveStatus{
		Topic:     p.Topic,
		Partition: p.Index,
		Done:      -1,
		BytesLeft: s.transfers.remainingBytes(p),
		Stalled:   s.stallReason(in, p),
	}

	for _, r := range p.Replicas {
		if r.Pending {
			m.To = append(m.To, r.Node)
		}
	}
	for _, r := range p.Leaving {
		m.From = append(m.From, r.Node)
	}

	if r, ok := s.transfers.reports[p.RaftGroup]; ok {
		m.Done = s.transfers.completedFraction(p)
		m.WaitReason = r.WaitReason
		m.RejectedChanges = r.RejectedChanges
	}
	return m
}
