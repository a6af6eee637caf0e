package supervisor

import (
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Limits bounds concurrent reassignments. Restores of lost replicas are limited only by PerNode
// and SmallRestoreBytes, counting only other restores, so repairs never wait for rebalancing.
// Likewise, the restores of partitions that reject writes count only each other.
// Restores exceed these limits if the link would otherwise be underused; see nodeRestores.admits.
type Limits struct {
	Moves         int   // partitions being reassigned
	PerNode       int   // incoming replicas per node
	Bytes         int64 // remaining transfer size; one move is always allowed
	LeaderChanges int   // preferred leader changes per round
	// StallSeconds is the node downtime after which pending replicas are redirected, and the time
	// without progress after which a move stops counting against the limits.
	StallSeconds float64
	// SmallRestoreBytes is the data that the small restores to one node may have left to copy. It
	// replaces PerNode for them; see loadOf. If it is zero, no restore is small.
	SmallRestoreBytes int64
	// MaxLargeRestores is the number of large restores that a node can reach, beyond PerNode, while
	// all of them are fast.
	MaxLargeRestores int
}

// DefaultLimits reserves most disk and network bandwidth for clients.
var DefaultLimits = Limits{Moves: 32, PerNode: 4, Bytes: 16 << 30, LeaderChanges: 64, StallSeconds: 60}

// WithRebuildRate returns l with the budget for small restores that suits a rebuild rate limit.
//
// A log that fits in its snapshot bypasses the sender's rate limiter. Each round can spend the
// budget once, so the budget is half of the bytes that the rate allows between two rounds.
func (l Limits) WithRebuildRate(bytesPerSecond int64) Limits {
	bytesPerRound := int64(float64(bytesPerSecond) * TickInterval.Seconds())
	l.SmallRestoreBytes = min(bytesPerRound/2, maxSmallRestoreBytes)
	return l
}

// Report is a leader's report of its partition's size and of the replicas that lack data.
type Report struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Bytes     int64               `json:"Bytes"`   // approximate log size
	Written   int64               `json:"Written"` // size of all batches ever committed
	// Matches lists the followers that are pending, out of sync or at an unknown position.
	Matches         []Match `json:"Matches,omitempty"`
	WaitReason      string  `json:"WaitReason,omitempty"`
	RejectedChanges int     `json:"RejectedChanges,omitempty"`
}

// Match is a follower's log position.
type Match struct {
	Replica      storage.ReplicaID `json:"Replica"`
	Upto         uint64            `json:"Upto"`             // last index that it has received, or 0 if unknown
	MissingBytes int64             `json:"MissingBytes"`     // approximate size of the log after Upto
	InSync       bool              `json:"InSync,omitempty"` // in the ISR or, for a learner, readable
}

func (r *Report) matchOf(id storage.ReplicaID) (m Match, ok bool) {
	for _, m := range r.Matches {
		if m.Replica == id {
			return m, true
		}
	}
	return Match{}, false
}

// Input is the cluster state for one planning round.
type Input struct {
	Image   *metadata.Image
	Usable  func(metadata.NodeID) bool // reports whether a node is stably connected
	Down    []metadata.NodeID          // unreachable nodes
	Reports []Report
	Seconds float64 // since the previous round; 0 for the first
	// Recent lists the healthy nodes that will be usable once their connection has proved stable.
	// They already rebuild their own lost replicas, which takes no intact replica from any node.
	Recent []metadata.NodeID
	// Internal is the voter count for internal topics without their own target. Zero retains the
	// current count.
	Internal int
}

// Output is the result of a planning round.
type Output struct {
	// Commands must be submitted to the metadata Raft group before the next round. Report each
	// outcome with RecordResult.
	Commands []metadata.Command
	Reasons  map[storage.RaftGroupID]Reason
	Status   Status
}

// Supervisor plans replica and leader reassignments. It is deterministic, performs no I/O and is
// not safe for concurrent use.
//
// Each round compares the metadata image with the desired distribution, and starts as many of the
// planned moves as Limits allows. It does not drive a move after that: the partition's leader
// changes the Raft configuration, and the nodes start and delete the replicas (ADR 15).
//
// Running moves are recorded in the metadata, and nothing here is persisted. A new metadata leader
// therefore plans again from the image. It loses only history, such as stall timers, backoffs and
// cooldowns.
type Supervisor struct {
	limits       Limits
	dependencies []planDependency // inputs of the current plan
	planned      []Move           // moves not yet started
	transfers    transferTracker
	stalls       stallTracker
	drains       drainEstimator
	backoffs     map[string]commandBackoff
	cooldowns    map[metadata.NodeID]cooldown
	clock        float64 // sum of Input.Seconds
}

// planDependency holds the attributes of a node or partition that a plan reads but does not change.
type planDependency struct {
	id           uint64
	node         bool
	incarnation  uint64
	state        metadata.NodeState
	rack         string
	usable       bool
	recent       bool
	longDown     bool // pending replicas are redirected
	targetVoters int  // partitions only
	frozen       bool // the node is no placement node, or the partition is excluded from rebalancing

	leaderRacks string // partitions only; comma-separated
}

// New returns a supervisor with no history.
func New(l Limits) *Supervisor {
	return &Supervisor{
		limits:    l,
		backoffs:  make(map[string]commandBackoff),
		cooldowns: make(map[metadata.NodeID]cooldown),
	}
}

// RunRound updates the plan and returns the commands to submit. Running reassignments are treated
// as complete: they are not restarted, and only mandatory moves override them.
func (s *Supervisor) RunRound(in Input) Output {
	s.clock += in.Seconds
	s.pruneBackoffs()
	s.transfers.update(in)
	s.stalls.update(in, &s.transfers)
	longDown := s.stalls.longDownNodes(s.limits.StallSeconds)

	out := Output{Reasons: make(map[storage.RaftGroupID]Reason)}
	add := func(c metadata.Command) {
		if !s.isInBackoff(c) {
			out.Commands = append(out.Commands, c)
		}
	}

	for _, n := range DrainedNodes(in.Image) {
		add(metadata.Command{RemoveNode: &metadata.RemoveNode{Node: n}})
	}

	// Removing a node changes the replicas of the metadata Raft group, so a move that was planned
	// in the same round would be rejected.
	if m, ok := planMeta(in.Image, in.Usable, longDown); ok && len(out.Commands) == 0 {
		add(m.command())
	}

	moves := urgentRestoresFirst(in, s.currentPlan(in, longDown))
	started := s.selectMovesToStart(in, moves)
	s.planned = nil
	for i, m := range moves {
		if slices.Contains(started, i) {
			out.Commands = append(out.Commands, m.command())
			out.Reasons[m.RaftGroup] = m.Reason
			s.startCooldowns(in.Image, m)
		} else {
			s.planned = append(s.planned, m)
		}
	}

	out.Status = s.buildStatus(in)
	s.drains.estimate(out.Status.Nodes, s.clock)
	return out
}

// currentPlan reuses the existing plan unless its dependencies or the replicas of a planned
// partition changed. Replanning midway could move more replicas in total.
func (s *Supervisor) currentPlan(in Input, longDown map[metadata.NodeID]bool) []Move {
	current := planDependencies(in, longDown)
	stale := func(m Move) bool {
		p := in.Image.RaftGroup(m.RaftGroup)
		hasID := func(id storage.ReplicaID, r metadata.Replica) bool { return id == r.ID }
		return p == nil || !slices.EqualFunc(m.ExpectedReplicas, p.Replicas, hasID)
	}

	if len(s.planned) > 0 && slices.Equal(s.dependencies, current) && !slices.ContainsFunc(s.planned, stale) {
		return s.planned
	}

	s.dependencies = current
	return computePlan(planInput{
		image:    in.Image,
		usable:   in.Usable,
		recent:   in.Recent,
		longDown: longDown,
		cooldown: s.nodesInCooldown(),
		internal: in.Internal,
	})
}

func planDependencies(in Input, longDown map[metadata.NodeID]bool) (all []planDependency) {
	for _, id := range slices.Sorted(maps.Keys(in.Image.Nodes)) {
		n := in.Image.Nodes[id]
		all = append(all, planDependency{
			id:          uint64(id),
			node:        true,
			incarnation: n.Incarnation,
			state:       n.State,
			rack:        n.Rack,
			usable:      in.Usable(id),
			recent:      slices.Contains(in.Recent, id),
			longDown:    longDown[id],
			frozen:      !in.Image.IsPlacementNode(id),
		})
	}

	paused := in.Image.IsRebalancingPaused()
	for p := range allPartitions(in.Image) {
		all = append(all, planDependency{
			id:           uint64(p.RaftGroup),
			targetVoters: targetVoterCount(in.Image, p, in.Internal),
			frozen:       p.Pinned || paused,
			leaderRacks:  strings.Join(in.Image.LeaderRacksOf(p), ","),
		})
	}
	return all
}

func (m *Move) command() metadata.Command {
	return metadata.Command{
		AlterReplicas: &metadata.AlterReplicas{
			RaftGroup:        m.RaftGroup,
			ExpectedReplicas: m.ExpectedReplicas,
			Targets:          m.Targets,

			// A partition can be pinned between the planning of a move and its application.
			UnlessPinned: m.Reason.isOptional(),
		},
	}
}

// selectMovesToStart returns the indexes of the moves that the limits and backoffs allow.
func (s *Supervisor) selectMovesToStart(in Input, moves []Move) (started []int) {
	active := s.countActiveMoves(in)
	reordered := 0

	for i, m := range moves {
		if s.isInBackoff(m.command()) {
			continue
		}

		// A change of the preferred leader copies no data, so the limits on transfers do not apply.
		if m.Reason == ReasonLead {
			reordered++
			if reordered <= s.limits.LeaderChanges {
				started = append(started, i)
			}
			continue
		}

		p := in.Image.RaftGroup(m.RaftGroup)
		to := m.destinationNodes(in.Image)
		load := s.loadOf(in, p, to, m.Reason == ReasonRestore, s.transfers.logBytes(m.RaftGroup))
		if s.canStart(active[load.class], m.Reason, load) {
			active.add(load, 0)
			started = append(started, i)
		}
	}
	return started
}

// destinationNodes returns the nodes to which m must copy data. A reinstated departing replica
// needs no copy.
func (m *Move) destinationNodes(image *metadata.Image) (nodes []metadata.NodeID) {
	p := image.RaftGroup(m.RaftGroup)
	for _, t := range m.Targets {
		isIntactOnTarget := func(r metadata.Replica) bool { return r.Node == t.Node && !image.IsReplicaLost(r) }
		if !slices.ContainsFunc(p.Members(), isIntactOnTarget) {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}
