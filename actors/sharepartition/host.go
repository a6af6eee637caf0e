package sharepartition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage"
)

// Options holds a Host's dependencies. All functions must be safe for concurrent use.
type Options struct {
	Host    actors.Host
	Runtime actors.Runtime
	// State sends a command to the share coordinator without blocking. It must call done exactly
	// once, on any goroutine, within a bounded time.
	State func(c sharestate.Command, done sharestate.Callback)
	// WriteDeadLetters starts an attempt to write dead letters, without blocking. It must call done
	// exactly once, on any goroutine. The time is bounded unless the node stops.
	WriteDeadLetters func(r deadletter.Request, done func(deadletter.Result))
	Tracer           *tracing.Tracer // nil while tracing is off
}

// Target is a share partition and the local replica that serves it.
type Target struct {
	sharestate.Key
	Replica *replica.Ref     // local leader replica
	Name    string           // topic name, for traces
	Tenant  fairshare.Tenant // requester; the persisted state is charged to the tenant that starts the actor
}

// Host manages a node's share partition actors. It is safe for concurrent use.
type Host struct {
	options   Options
	startTime time.Time

	// mu is held while sending to an actor, so that messages are in timestamp order and no request
	// follows its member's departure.
	mu                sync.Mutex
	groups            map[string]*localGroup
	running           map[*actor]actors.Address   // includes actors that are closing
	deadLetterWaiters map[sharestate.Key][]*actor // actors awaiting each in-flight dead-letter write
	started           int64                       // total actors started
	closed            bool
	deliveryCounts
}

// localGroup holds a share group's members and actors on this node.
type localGroup struct {
	members map[string]bool
	actors  map[sharestate.Key]*actorHandle
}

// actorHandle is an actor and its mailbox address.
type actorHandle struct {
	actors.Address
	actor  *actor
	unused bool // no member currently fetches from the partition
}

// sortedActors returns the group's actors in start order, which keeps simulations deterministic.
func (g *localGroup) sortedActors() []*actor {
	all := make([]*actor, 0, len(g.actors))
	for _, s := range g.actors {
		all = append(all, s.actor)
	}
	slices.SortFunc(all, compareStartOrder)
	return all
}

func compareStartOrder(a, b *actor) int { return cmp.Compare(a.sequence, b.sequence) }

// New returns a Host without actors.
func New(o Options) *Host {
	return &Host{
		options:           o,
		startTime:         o.Runtime.Now(),
		groups:            make(map[string]*localGroup),
		running:           make(map[*actor]actors.Address),
		deadLetterWaiters: make(map[sharestate.Key][]*actor),
	}
}

// now returns monotonic milliseconds since the host was created, starting at 1.
func (h *Host) now() int64 { return h.options.Runtime.Now().Sub(h.startTime).Milliseconds() + 1 }

// AddMember allows a group member to fetch from this node.
func (h *Host) AddMember(group, member string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	local := h.groups[group]
	if local == nil {
		local = &localGroup{members: make(map[string]bool), actors: make(map[sharestate.Key]*actorHandle)}
		h.groups[group] = local
	}
	local.members[member] = true
}

// RemoveMember releases a member's unacknowledged records and rejects its later requests.
func (h *Host) RemoveMember(group, member string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	local := h.groups[group]
	if local == nil || !local.members[member] {
		return
	}

	delete(local.members, member)
	last := len(local.members) == 0
	if last {
		delete(h.groups, group)
	}

	for _, p := range local.sortedActors() {
		p.send(memberLeft{member: member})
		if last {
			p.send(closeRequested{})
		}
	}
}

// errNotLeader causes the client to refresh its metadata.
var errNotLeader = protocol.Errorf(kerr.NotLeaderForPartition,
	"this node is not currently the leader of the share partition")

// Fetch submits a request to acquire records. The result is passed to t.Done.
func (h *Host) Fetch(target Target, t *FetchRequest) { h.send(target, t.Member, true, t) }

// Acknowledge submits acknowledgements. The result is passed to r.Done.
func (h *Host) Acknowledge(target Target, r *AckRequest) { h.send(target, r.Member, false, r) }

// Watch calls wake whenever records may have become available at target, until cancel is called.
// wake must be cheap and must not block.
func (h *Host) Watch(target Target, member string, wake func()) (cancel func()) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if handle, err := h.getOrSpawnLocked(target, member); err == nil {
		handle.unused = false
		return handle.actor.waiters.Watch(wake)
	}
	return func() {}
}

// send enqueues a request for target's actor. Only a fetch marks the partition as in use.
func (h *Host) send(target Target, member string, isFetch bool, message request) {
	h.mu.Lock()
	handle, err := h.getOrSpawnLocked(target, member)
	if err == nil {
		if isFetch {
			handle.unused = false
		}
		message.arrivalTime().at = h.now()
		handle.Send(message)
		if handle.unused {
			// This acknowledgement may have started the actor. Without this message, it would keep
			// running although no member fetches from it.
			handle.Send(partitionUnused{})
		}
	}
	h.mu.Unlock()

	if err != nil {
		message.OnUndelivered()
	}
}

// getOrSpawnLocked returns target's actor, starting it if necessary. The caller must hold h.mu.
func (h *Host) getOrSpawnLocked(target Target, member string) (*actorHandle, error) {
	local := h.groups[target.Group]
	if local == nil || !local.members[member] || h.closed {
		return nil, errNotLeader
	}

	if handle := local.actors[target.Key]; handle != nil {
		if handle.actor.target.Replica == target.Replica {
			return handle, nil
		}
		handle.Send(closeRequested{}) // the replica was removed from this node and recreated
	}

	handle, err := h.spawnLocked(target)
	if err != nil {
		return nil, err
	}
	local.actors[target.Key] = handle
	return handle, nil
}

// spawnLocked starts an actor for target. The caller must hold h.mu.
func (h *Host) spawnLocked(target Target) (*actorHandle, error) {
	h.started++
	p := &actor{
		host:     h,
		sequence: h.started,
		target:   target,
		epoch:    -1,
		traces:   traceTracker{tracer: h.options.Tracer, target: target},
	}
	address, err := h.options.Host.Spawn(fmt.Sprintf("share-%d-%d", target.Replica.Replica, h.started), p)
	if err != nil {
		return nil, err
	}

	p.send = address.Send
	h.running[p] = address
	p.unwatch = target.Replica.Watch(func() { address.Send(viewChanged{}) })
	return &actorHandle{Address: address, actor: p, unused: true}, nil
}

// RemoveRaftGroup stops the actors of a partition that was deleted or moved, without waiting for
// the members to leave.
func (h *Host) RemoveRaftGroup(raftGroup storage.RaftGroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()

	isRemoved := func(a *actor) bool { return a.target.Replica.RaftGroup == raftGroup }
	for _, local := range h.groups {
		maps.DeleteFunc(local.actors, func(_ sharestate.Key, handle *actorHandle) bool {
			return isRemoved(handle.actor)
		})
	}

	// This includes actors without members, which can be retrying dead letters.
	var removed []*actor
	for a := range h.running {
		if isRemoved(a) {
			removed = append(removed, a)
		}
	}
	slices.SortFunc(removed, compareStartOrder)
	for _, a := range removed {
		a.send(replicaRemoved{})
	}
}

// Close stops all actors.
func (h *Host) Close() {
	var stopped sync.WaitGroup
	h.mu.Lock()
	h.closed = true

	for _, p := range slices.SortedFunc(maps.Keys(h.running), compareStartOrder) {
		stopped.Add(1)
		h.running[p].Stop(stopped.Done)
	}
	clear(h.running)
	h.mu.Unlock()

	stopped.Wait()
}

// stopActor stops a closing actor that has finished its writes.
func (h *Host) stopActor(p *actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopLocked(p)
}

// stopLocked stops p after its queued messages. The caller must hold h.mu.
func (h *Host) stopLocked(p *actor) {
	if address := h.running[p]; address != nil {
		delete(h.running, p)
		address.Stop(func() {})
	}
}
