package supervisor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// stallTracker measures node downtime and reassignment stalls. It accumulates the time between
// rounds, so a new metadata leader starts from zero.
type stallTracker struct {
	downSeconds map[metadata.NodeID]float64
	moves       map[storage.RaftGroupID]moveProgress
}

// moveProgress holds a reassignment's last position and the seconds since it changed.
type moveProgress struct {
	position movePosition
	seconds  float64
}

// movePosition holds the values that change when a reassignment progresses.
type movePosition struct {
	version, reportedIndex uint64
	pending, leaving       int
	upto                   uint64 // sum of the pending replicas' log indexes
}

// update advances the timers by one round. A throttled move can wait for any time without being
// stalled.
func (t *stallTracker) update(in Input, transfers *transferTracker) {
	downSeconds := make(map[metadata.NodeID]float64)
	for id := range in.Image.Nodes {
		if !in.Usable(id) {
			downSeconds[id] = t.downSeconds[id] + in.Seconds
		}
	}

	moves := make(map[storage.RaftGroupID]moveProgress)
	for p := range allPartitions(in.Image) {
		if !p.IsReconfiguring() {
			continue
		}

		now := moveProgress{position: transfers.positionOf(p)}
		before, known := t.moves[p.RaftGroup]
		isUnchanged := known && before.position == now.position
		if isUnchanged && !in.Image.IsThrottled(p) {
			now.seconds = before.seconds + in.Seconds
		}
		moves[p.RaftGroup] = now
	}

	t.downSeconds = downSeconds
	t.moves = moves
}

// positionOf returns the current position of the reassignment of p.
func (t *transferTracker) positionOf(p *metadata.Partition) movePosition {
	pending := t.pendingTransfers(p)
	at := movePosition{
		version:       p.Version,
		reportedIndex: p.ReportedIndex,
		pending:       len(pending),
		leaving:       len(p.Leaving),
	}

	for _, x := range pending {
		at.upto += x.upto
	}
	return at
}

// longDownNodes returns the nodes that have been unusable for at least timeoutSeconds. Their
// pending replicas are redirected.
func (t *stallTracker) longDownNodes(timeoutSeconds float64) map[metadata.NodeID]bool {
	longDown := make(map[metadata.NodeID]bool)
	for id, seconds := range t.downSeconds {
		longDown[id] = seconds >= timeoutSeconds
	}
	maps.DeleteFunc(longDown, func(_ metadata.NodeID, over bool) bool { return !over })
	return longDown
}

// stallReason returns the reason that a reassignment cannot complete, or "". A stalled reassignment
// does not count against the limits until it progresses again. Otherwise, moves to a dead node could
// occupy every slot, and even the decommission of that node could not begin.
func (s *Supervisor) stallReason(in Input, p *metadata.Partition) string {
	for _, r := range p.Replicas {
		if r.Pending && r.Role == metadata.Voter && !acceptsReplicaOf(in, p, r.Node) {
			return fmt.Sprintf("destination node %d is down, unhealthy, recently restarted or low on disk space", r.Node)
		}
	}

	if voters := p.CurrentVoters(); !hasUsableQuorum(in, voters) {
		return fmt.Sprintf("no quorum available among the %d current voters", len(voters))
	}

	isNonVoter := func(r metadata.Replica) bool { return r.Role != metadata.Voter }
	targets := slices.DeleteFunc(slices.Clone(p.Replicas), isNonVoter)
	if !hasUsableQuorum(in, targets) {
		return fmt.Sprintf("no quorum available among the %d target voters", len(targets))
	}

	if stalledFor := s.stalls.moves[p.RaftGroup].seconds; stalledFor >= s.limits.StallSeconds {
		return fmt.Sprintf("no progress for %d s", int(stalledFor))
	}
	return ""
}

// acceptsReplicaOf reports whether node n may receive a new replica of p.
func acceptsReplicaOf(in Input, p *metadata.Partition, n metadata.NodeID) bool {
	isLostOnNode := func(r metadata.Replica) bool { return r.Node == n && in.Image.IsReplicaLost(r) }
	return in.Usable(n) || (slices.Contains(in.Recent, n) && slices.ContainsFunc(p.Leaving, isLostOnNode))
}

// hasUsableQuorum reports whether a majority of voters are intact and on usable nodes.
func hasUsableQuorum(in Input, voters []metadata.Replica) bool {
	up := 0
	for _, r := range voters {
		if in.Usable(r.Node) && !in.Image.IsReplicaLost(r) {
			up++
		}
	}
	return up > len(voters)/2
}

// commandBackoff delays the retry of a rejected metadata command.
type commandBackoff struct {
	command metadata.Command
	reason  string
	until   float64 // seconds on Supervisor.clock
	pause   float64
}

// Bounds of the retry backoff for rejected commands.
const (
	minBackoffSeconds = 1
	maxBackoffSeconds = 60
)

// commandKey describes the subject of c. It is the backoff key and appears in the status.
func commandKey(c metadata.Command) string {
	switch {
	case c.AlterReplicas != nil:
		return fmt.Sprint("replicas of Raft group ", c.AlterReplicas.RaftGroup)
	case c.RemoveNode != nil:
		return fmt.Sprint("removal of node ", c.RemoveNode.Node)
	}
	return "other"
}

// RecordResult reports the outcome of a command; rejection is nil on success. Rejected commands are
// retried with exponential backoff, so that they neither fill the metadata log nor block other
// commands.
func (s *Supervisor) RecordResult(c metadata.Command, rejection error) {
	key := commandKey(c)
	if rejection == nil {
		delete(s.backoffs, key)
		return
	}

	pause := min(maxBackoffSeconds, max(minBackoffSeconds, 2*s.backoffs[key].pause))
	s.backoffs[key] = commandBackoff{
		command: c,
		reason:  rejection.Error(),
		until:   s.clock + pause,
		pause:   pause,
	}
}

// isInBackoff reports whether c must wait before its next attempt.
func (s *Supervisor) isInBackoff(c metadata.Command) bool {
	backoff, ok := s.backoffs[commandKey(c)]
	return ok && s.clock < backoff.until
}

// pruneBackoffs deletes long-expired backoff state.
func (s *Supervisor) pruneBackoffs() {
	maps.DeleteFunc(s.backoffs, func(_ string, h commandBackoff) bool { return s.clock > h.until+maxBackoffSeconds })
}

// rejectedChanges lists the recently rejected commands, sorted by key.
func (s *Supervisor) rejectedChanges() (all []RejectedChange) {
	for _, k := range slices.Sorted(maps.Keys(s.backoffs)) {
		backoff := s.backoffs[k]
		all = append(all, RejectedChange{Subject: k, Reason: backoff.reason, Seconds: max(0, backoff.until-s.clock)})
	}
	return all
}
