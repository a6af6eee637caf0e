package supervisor

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// TickInterval is the interval at which the node must call Actor.Tick.
	TickInterval = 500 * time.Millisecond
	// idleInterval is the interval between rounds in a balanced, unchanged cluster. These rounds refresh the status.
	idleInterval = 5 * time.Second
)

// ErrStopped is the result of a placement request that arrives after the actor has stopped.
var ErrStopped = errors.New("supervisor has stopped")

// Node is the supervisor's interface to its node. All methods must be safe for concurrent use. Only Reports and
// Commit may block, and the actor calls them through StartTask.
type Node interface {
	// Now returns the current time.
	Now() time.Time
	// StartTask runs f in the background. It returns false, without running f, if the node has stopped.
	StartTask(f func()) bool
	// Image returns the latest metadata that the node has applied.
	Image() *metadata.Image
	// IsMetaLeader reports whether the node is the metadata leader.
	IsMetaLeader() bool
	// RaftGroupName returns a partition's name for log messages.
	RaftGroupName(storage.RaftGroupID) string
	// Alive reports whether a node is reachable.
	Alive(metadata.NodeID) bool
	// AcceptsNewPartitions reports whether a node is reachable, may lead partitions and has free disk space.
	AcceptsNewPartitions(metadata.NodeID) bool
	// AcceptsRestores reports whether a node is healthy and has free disk space.
	AcceptsRestores(metadata.NodeID) bool
	// AcceptsMoves reports whether a node accepts restores and also has a stable connection.
	AcceptsMoves(metadata.NodeID) bool
	// InternalReplicationFactor returns the configured replication factor for internal topics.
	InternalReplicationFactor() int
	// Reports collects partition sizes and reassignment progress from all reachable nodes, with a timeout.
	Reports() []Report
	// Commit submits a metadata command and waits for its result, with a timeout. After an error the command may or
	// may not have been applied.
	Commit(metadata.Command) (metadata.Result, error)
}

// Actor is the supervisor actor. It places new replicas on request and, on the metadata leader, runs rebalancing
// rounds. A round collects reports, plans reassignments and commits them. At most one round is in progress.
//
// Tick, Place, Status and Stop are safe for concurrent use and do not block.
type Actor struct {
	node    Node
	limits  Limits
	log     *slog.Logger
	address actors.Address
	status  atomic.Pointer[Status]

	// Only HandleBatch accesses the remaining fields.
	placer    Placer
	planner   *Supervisor // nil unless the node is the metadata leader
	inRound   bool
	lastRound time.Time
	// idleImage and idleNodes are the inputs of the last round. idleImage is nil if that round found work.
	idleImage *metadata.Image
	idleNodes destinations
}

// PlaceFunc receives the result of a placement request. It must not block. If err is nil, it must arrange for release
// to be called after the command has failed or the node's metadata image includes it.
type PlaceFunc func(c metadata.Command, release func(), err error)

// Actor messages.
type (
	tickMsg      struct{}
	reportsMsg   struct{ reports []Report }
	committedMsg struct{ results []commandResult }
	releaseMsg   struct{ command *metadata.Command }
	placeMsg     struct {
		request Request
		done    PlaceFunc
	}
)

// OnUndelivered implements actors.Request.
func (m *placeMsg) OnUndelivered() { m.done(metadata.Command{}, nil, ErrStopped) }

// commandResult is the outcome of a planned command.
type commandResult struct {
	command   metadata.Command
	rejection error // nil if the command was applied
}

// Spawn starts the supervisor actor on host.
func Spawn(host actors.Host, node Node, limits Limits, log *slog.Logger) (*Actor, error) {
	a := &Actor{node: node, limits: limits, log: log}
	address, err := host.Spawn("supervisor", a)
	if err != nil {
		return nil, err
	}

	a.address = address
	return a, nil
}

// Tick starts a rebalancing round if one is due.
func (a *Actor) Tick() { a.address.Send(&tickMsg{}) }

// Place selects the nodes for r and calls done exactly once. Callbacks run sequentially in placement order. If each
// callback proposes its command directly, every prefix of the metadata log is balanced.
func (a *Actor) Place(r Request, done PlaceFunc) { a.address.Send(&placeMsg{request: r, done: done}) }

// Status returns the status from the last round, or nil if the node has not run a round as the current leader.
// Node reachability is evaluated on each call, because the last round may be several seconds old.
func (a *Actor) Status() *Status {
	last := a.status.Load()
	if last == nil {
		return nil
	}

	s := *last
	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		s.Nodes[i].Up = a.node.Alive(s.Nodes[i].ID)
	}
	return &s
}

// Stop stops the actor after it has processed its queued messages, then calls done.
func (a *Actor) Stop(done func()) { a.address.Stop(done) }

// HandleBatch implements actors.Actor.
func (a *Actor) HandleBatch(messages []any) {
	// Using one image for the whole batch lets the placer reuse its replica counts. The image includes every committed
	// command that this batch releases.
	image := a.node.Image()
	for _, m := range messages {
		switch m := m.(type) {
		case *placeMsg:
			a.handlePlace(image, m)
		case *releaseMsg:
			a.placer.Release(m.command)
		case *tickMsg:
			a.startRound()
		case *reportsMsg:
			a.planRound(m.reports)
		case *committedMsg:
			a.finishRound(m.results)
		}
	}
}

// Stopped implements actors.Actor.
func (a *Actor) Stopped() {}

func (a *Actor) handlePlace(image *metadata.Image, m *placeMsg) {
	c, err := a.placer.Place(image, a.node.AcceptsNewPartitions, m.request)
	if err != nil {
		m.done(metadata.Command{}, nil, err)
		return
	}

	release := func() { a.address.Send(&releaseMsg{command: c}) }
	m.done(*c, release, nil)
}

// startRound collects reports in the background if a round is due.
func (a *Actor) startRound() {
	if !a.node.IsMetaLeader() {
		a.planner = nil
		a.status.Store(nil)
		return
	}

	image := a.node.Image()
	if a.inRound || image.ClusterID == "" {
		return
	}

	if a.planner == nil {
		a.planner = New(a.limits)
		a.lastRound = time.Time{}
		a.idleImage = nil
	}

	unchanged := a.idleImage == image && a.idleNodes.equal(a.findDestinations(image))
	if unchanged && a.node.Now().Sub(a.lastRound) < idleInterval {
		return
	}

	a.inRound = true
	a.node.StartTask(func() { a.address.Send(&reportsMsg{reports: a.node.Reports()}) })
}

// planRound runs the planner and commits its commands in the background.
func (a *Actor) planRound(reports []Report) {
	now := a.node.Now()
	image := a.node.Image()
	targets := a.findDestinations(image)
	in := Input{
		Image:    image,
		Reports:  reports,
		Usable:   func(id metadata.NodeID) bool { return slices.Contains(targets.usable, id) },
		Recent:   targets.recent,
		Down:     slices.DeleteFunc(slices.Sorted(maps.Keys(image.Nodes)), a.node.Alive),
		Internal: a.node.InternalReplicationFactor(),
	}

	if !a.lastRound.IsZero() {
		in.Seconds = now.Sub(a.lastRound).Seconds()
	}
	a.lastRound = now

	if a.planner == nil || !a.node.IsMetaLeader() {
		a.inRound = false
		return
	}

	out := a.planner.RunRound(in)
	a.status.Store(&out.Status)

	a.idleImage = nil
	workItems := len(out.Commands) + len(out.Status.Planned) + len(out.Status.Running) + len(out.Status.Rejected)
	if workItems == 0 {
		a.idleImage = image
		a.idleNodes = targets
	}

	a.node.StartTask(func() {
		results := commitAll(out.Commands, a.node.Commit)
		for _, r := range results {
			a.logResult(r, out.Reasons)
		}
		a.address.Send(&committedMsg{results: results})
	})
}

func (a *Actor) finishRound(results []commandResult) {
	a.inRound = false
	if a.planner == nil {
		return
	}

	for _, r := range results {
		a.planner.RecordResult(r.command, r.rejection)
	}
}

// destinations holds the sorted IDs of the nodes that may receive replicas; see Input.
type destinations struct{ usable, recent []metadata.NodeID }

func (d destinations) equal(other destinations) bool {
	return slices.Equal(d.usable, other.usable) && slices.Equal(d.recent, other.recent)
}

func (a *Actor) findDestinations(image *metadata.Image) (d destinations) {
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		switch {
		case a.node.AcceptsMoves(id):
			d.usable = append(d.usable, id)
		case a.node.AcceptsRestores(id):
			d.recent = append(d.recent, id)
		}
	}
	return d
}

// commitAll commits commands sequentially and continues after a rejection. It stops at the first unknown outcome,
// because the next round must first determine whether that command was applied.
func commitAll(commands []metadata.Command, commit func(metadata.Command) (metadata.Result, error)) []commandResult {
	var results []commandResult
	for _, c := range commands {
		r, err := commit(c)
		if err != nil {
			break
		}

		result := commandResult{command: c}
		if r.Err != nil {
			result.rejection = r.Err
		}
		results = append(results, result)
	}
	return results
}

func (a *Actor) logResult(r commandResult, reasons map[storage.RaftGroupID]Reason) {
	switch c := r.command; {
	case r.rejection != nil:
		a.log.Warn("planned metadata change rejected; will retry", "error", r.rejection)
	case c.RemoveNode != nil:
		a.log.Info("removed drained node from the cluster", "removed", c.RemoveNode.Node, "event", "node.removed")
	case c.AlterReplicas != nil:
		attrs := []any{"partition", a.node.RaftGroupName(c.AlterReplicas.RaftGroup)}
		attrs = append(attrs, targetAttrs(c.AlterReplicas.Targets)...)
		if reason, ok := reasons[c.AlterReplicas.RaftGroup]; ok { // the metadata partition has no reason
			attrs = append(attrs, "reason", reason)
		}

		a.log.Info("reassigning partition",
			append(attrs, "event", "partition.moving")...)
	}
}

// targetAttrs returns log attributes that list the target nodes by role.
func targetAttrs(targets []metadata.Target) []any {
	nodes := make(map[metadata.Role][]metadata.NodeID)
	for _, t := range targets {
		nodes[t.Role] = append(nodes[t.Role], t.Node)
	}

	attrs := []any{"voters", nodes[metadata.Voter]}
	if learners := nodes[metadata.Reader]; len(learners) > 0 {
		attrs = append(attrs, "learners", learners)
	}
	return attrs
}
