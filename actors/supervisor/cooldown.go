package supervisor

import (
	"maps"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// cooldown excludes a node from optional moves after it failed to receive a replica because it was
// down or out of disk space. Redirecting the replica can make the node usable again, so without a
// cooldown, replicas would cycle on and off an undersized disk indefinitely.
type cooldown struct {
	until    float64 // seconds on Supervisor.clock
	duration float64
}

// Bounds of the exponentially increasing cooldown.
const (
	minCooldownSeconds = 5 * 60
	maxCooldownSeconds = 24 * 60 * 60
)

// startCooldowns starts a cooldown for each node from which m redirects a replica. The duration
// doubles only if the previous cooldown has ended, so consecutive redirects count once.
func (s *Supervisor) startCooldowns(image *metadata.Image, m Move) {
	if m.Reason != ReasonRedirect {
		return
	}

	for _, r := range image.RaftGroup(m.RaftGroup).Replicas {
		if !r.Pending || m.hasTargetOn(r.Node) {
			continue
		}

		before, known := s.cooldowns[r.Node]
		duration := before.duration
		if !known || s.clock >= before.until {
			duration = min(maxCooldownSeconds, max(minCooldownSeconds, 2*duration))
		}
		s.cooldowns[r.Node] = cooldown{until: s.clock + duration, duration: duration}
	}
}

// nodesInCooldown returns the nodes with an active cooldown and prunes long-expired history.
func (s *Supervisor) nodesInCooldown() map[metadata.NodeID]bool {
	maps.DeleteFunc(s.cooldowns, func(_ metadata.NodeID, n cooldown) bool {
		return s.clock > n.until+maxCooldownSeconds
	})

	active := make(map[metadata.NodeID]bool)
	for id, n := range s.cooldowns {
		if s.clock < n.until {
			active[id] = true
		}
	}
	return active
}

// hasTargetOn reports whether node n hosts a replica after the move.
func (m *Move) hasTargetOn(n metadata.NodeID) bool {
	for _, t := range m.Targets {
		if t.Node == n {
			return true
		}
	}
	return false
}
