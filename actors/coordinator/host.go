package coordinator

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Options holds a Host's dependencies. All functions must be safe for concurrent use.
type Options struct {
	Host    actors.Host
	Runtime actors.Runtime
	Image   func() *metadata.Image
	Replica func(storage.RaftGroupID) *replica.Ref // returns nil if the replica is not local
	// ClusterTime converts local time to the cluster time used for expiration. If it returns false,
	// expiration is skipped. If nil, local time is used.
	ClusterTime  func(now int64) (int64, bool)
	HasDiskSpace func() bool // nil means always
	Logger       *slog.Logger
	Watchdog     *Watchdog // may be nil
	// SyncMetadata blocks until Image contains all committed changes. Retention is skipped if it
	// fails. It must return when the node stops. If it is nil, Image is always current.
	SyncMetadata func() error
}

// Host runs a node's coordinators of one kind. It lazily starts one actor per partition of the
// kind's topic. It is safe for concurrent use.
type Host[C coordination.StateMachine] struct {
	kind             Kind[C]
	options          Options
	budget           *budget
	corruptRecords   atomic.Int64
	retentionRunning atomic.Bool

	// mu guards the fields below. It is held while sending, so that no request follows an actor's
	// stop message.
	mu             sync.Mutex
	actors         map[storage.RaftGroupID]*runningActor
	closed         bool
	retentionTimer actors.Timer // nil if the kind has no retention
}

// runningActor is a started coordinator.
type runningActor struct {
	actors.Address
	progress *progress
}

// New returns a Host for kind k and starts its retention timer, if any.
func New[C coordination.StateMachine](k Kind[C], o Options) *Host[C] {
	h := &Host[C]{
		kind:    k,
		options: o,
		budget:  newBudget(k.Memory),
		actors:  make(map[storage.RaftGroupID]*runningActor),
	}
	if k.Retention > 0 {
		h.scheduleRetention(k.Retention)
	}
	return h
}

// retentionResumeDelay is the pause before retention continues with a backlog of expired state.
const retentionResumeDelay = time.Second

// scheduleRetention runs retention after delay and then periodically, independently of client
// traffic. It replaces the previous schedule.
func (h *Host[C]) scheduleRetention(delay time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.closed {
		return
	}

	if h.retentionTimer != nil {
		h.retentionTimer.Stop()
	}
	h.retentionTimer = h.options.Runtime.After(delay, func() {
		h.scheduleRetention(h.kind.Retention)
		h.options.Runtime.Go(h.runRetention)
	})
}

// runRetention applies retention after confirming that the metadata is current. A stale image would,
// for example, make a new topic appear deleted.
func (h *Host[C]) runRetention() {
	if h.options.Image().Topics[h.kind.Topic] == nil {
		return
	}

	alreadyRunning := h.retentionRunning.Swap(true)
	if alreadyRunning {
		return
	}
	defer h.retentionRunning.Store(false)

	if h.options.SyncMetadata != nil {
		if err := h.options.SyncMetadata(); err != nil {
			h.options.Logger.Info("skipping coordinator state expiration", "kind", h.kind.Name, "error", err)
			return
		}
	}

	h.DoAll(h.applyRetention, func(*protocol.Error) {})
}

// applyRetention expires state using the earlier of local time and cluster time. Timestamps may
// come from other nodes, so one fast clock must not expire them all.
func (h *Host[C]) applyRetention(now int64, machine C) {
	if h.options.ClusterTime != nil {
		clusterTime, ok := h.options.ClusterTime(now)
		if !ok {
			return
		}
		now = min(now, clusterTime)
	}

	more := machine.ApplyRetention(now)

	// One call deletes a limited amount of state. If the rest waited for the next period, the
	// backlog would grow without bound whenever state expires faster than that.
	if more {
		h.scheduleRetention(min(retentionResumeDelay, h.kind.Retention))
	}
}

// CorruptRecords returns the number of unreadable records skipped during loading.
func (h *Host[C]) CorruptRecords() int64 { return h.corruptRecords.Load() }

// Bytes returns the approximate memory used by all state machines.
func (h *Host[C]) Bytes() int64 { return h.budget.totalBytes() }

// Command is a function that the coordinator actor runs on its state machine. now is in Unix
// milliseconds.
type Command[C coordination.StateMachine] func(now int64, machine C)

var (
	errNotCoordinator = protocol.Errorf(kerr.NotCoordinator, "this node is not the coordinator")
	errLoading        = protocol.Errorf(kerr.CoordinatorLoadInProgress, "the coordinator is loading")
)

// request is a queued Command. reject is called instead of run if the coordinator is unavailable.
type request[C coordination.StateMachine] struct {
	run          Command[C]
	reject       func(*protocol.Error)
	linearizable bool // run only after a quorum confirms leadership
}

// OnUndelivered implements actors.Request. It rejects a request to a stopped coordinator.
func (r *request[C]) OnUndelivered() { r.reject(errNotCoordinator) }

// Do runs a command on the coordinator for key without blocking. Exactly one of run and reject is
// called, once.
func (h *Host[C]) Do(key string, run Command[C], reject func(*protocol.Error)) {
	h.routeByKey(key, &request[C]{run: run, reject: reject})
}

// DoLinearizable is like Do, but first confirms leadership with a quorum. Use it for reads, which a
// deposed leader would otherwise serve from stale state.
func (h *Host[C]) DoLinearizable(key string, run Command[C], reject func(*protocol.Error)) {
	h.routeByKey(key, &request[C]{run: run, reject: reject, linearizable: true})
}

func (h *Host[C]) routeByKey(key string, r *request[C]) {
	t := h.options.Image().Topics[h.kind.Topic]
	if t == nil {
		r.reject(&protocol.Error{Kafka: kerr.NotCoordinator}) // The client's FindCoordinator request creates the topic.
		return
	}
	h.routeToPartition(t.Partitions[h.kind.Partition(key, len(t.Partitions))], r)
}

// DoAtPartition is like Do or DoLinearizable, but selects the coordinator by partition index.
func (h *Host[C]) DoAtPartition(partition int32, linearizable bool, run Command[C], reject func(*protocol.Error)) {
	t := h.options.Image().Topics[h.kind.Topic]
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		reject(protocol.Errorf(kerr.UnknownTopicOrPartition, "partition %d of topic %s does not exist",
			partition, h.kind.Topic))
		return
	}
	h.routeToPartition(t.Partitions[partition], &request[C]{run: run, reject: reject, linearizable: linearizable})
}

// DoAll runs a command on the coordinator of every partition that this node leads, and returns
// their number. Either run or reject is called once per coordinator.
func (h *Host[C]) DoAll(run Command[C], reject func(*protocol.Error)) (calls int) {
	led := h.LedPartitions()
	for _, partition := range led {
		h.DoAtPartition(partition, false, run, reject)
	}
	return len(led)
}

// LedPartitions returns the indexes of the partitions that this node leads. It does not block.
func (h *Host[C]) LedPartitions() (led []int32) {
	t := h.options.Image().Topics[h.kind.Topic]
	if t == nil {
		return nil
	}

	for i, p := range t.Partitions {
		if ref := h.options.Replica(p.RaftGroup); ref != nil && ref.View().Role == replica.Leader {
			led = append(led, int32(i))
		}
	}
	return led
}

// StartCoordinators starts the coordinators of all partitions that this node leads. A started
// coordinator loads whenever its replica becomes leader. Call it periodically for kinds that have
// background work.
func (h *Host[C]) StartCoordinators() {
	t := h.options.Image().Topics[h.kind.Topic]
	if t == nil {
		return
	}

	for _, p := range t.Partitions {
		if ref := h.options.Replica(p.RaftGroup); ref != nil && ref.View().Role == replica.Leader {
			h.startCoordinator(p, ref)
		}
	}
}

func (h *Host[C]) startCoordinator(p *metadata.Partition, ref *replica.Ref) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, err := h.ensureActorLocked(p, ref); err != nil {
		h.options.Logger.Debug("failed to start coordinator; will retry", "kind", h.kind.Name, "error", err)
	}
}

func (h *Host[C]) routeToPartition(p *metadata.Partition, r *request[C]) {
	ref := h.options.Replica(p.RaftGroup)
	if ref == nil || ref.View().Role != replica.Leader {
		r.reject(errNotCoordinator)
		return
	}

	if err := h.send(p, ref, r); err != nil {
		r.reject(protocol.Errorf(kerr.CoordinatorNotAvailable, "%v", err))
	}
}

// send delivers r to the partition's actor, starting the actor if necessary.
func (h *Host[C]) send(p *metadata.Partition, ref *replica.Ref, r *request[C]) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	running, err := h.ensureActorLocked(p, ref)
	if err != nil {
		return err
	}
	if running.progress.isStuck() { // its mailbox would grow without limit
		return fmt.Errorf("the coordinator of %s is stuck", running.progress.partition)
	}
	running.Send(r)
	return nil
}

func (h *Host[C]) ensureActorLocked(p *metadata.Partition, ref *replica.Ref) (*runningActor, error) {
	if h.closed {
		return nil, fmt.Errorf("this node is stopping")
	}
	if a := h.actors[p.RaftGroup]; a != nil {
		return a, nil
	}

	a := &coordinator[C]{
		host:      h,
		kind:      h.kind,
		options:   h.options,
		ref:       ref,
		partition: fmt.Sprintf("%s-%d", p.Topic, p.Index),
	}
	address, err := h.options.Host.Spawn(fmt.Sprintf("%s-%d", h.kind.Name, ref.Replica), a)
	if err != nil {
		return nil, err
	}

	a.send = address.Send
	a.unwatch = ref.Watch(func() { address.Send(viewChanged) })
	a.progress.partition = a.partition
	h.options.Watchdog.watch(&a.progress)

	h.actors[p.RaftGroup] = &runningActor{Address: address, progress: &a.progress}
	address.Send(viewChanged)
	return h.actors[p.RaftGroup], nil
}

// StopCoordinator stops the coordinator of a Raft group whose local replica was removed.
func (h *Host[C]) StopCoordinator(s storage.RaftGroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if running := h.actors[s]; running != nil {
		delete(h.actors, s)
		running.Stop(func() {})
	}
}

// Close stops all coordinators.
func (h *Host[C]) Close() {
	var stopped sync.WaitGroup
	h.mu.Lock()
	h.closed = true
	if h.retentionTimer != nil {
		h.retentionTimer.Stop()
	}

	for _, running := range h.actors {
		stopped.Add(1)
		running.Stop(stopped.Done)
	}
	h.actors = nil
	h.mu.Unlock()

	stopped.Wait()
}
