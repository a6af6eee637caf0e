package txnmgr

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Leaderships are who leads what.
type Leaderships interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
	Updates() *nodectx.Signal
}

// Options are what the room works with. All functions are safe for any goroutine.
type Options struct {
	Coordinator coordinator.Options
	Leaders     Leaderships
	Settings    nodectx.Settings
	Memory      int64 // for transactional ids; 0 does not bound it
	// End has a node write the markers of transactions to partitions that it leads, and returns those
	// whose marker is not committed.
	End func(ctx context.Context, at metadata.NodeID, endings []txnmarker.Request) ([]txnmarker.Failure, error)
	// Submit has a command committed by the metadata, and returns when this node's image has it.
	Submit func(context.Context, metadata.Command) (metadata.Result, error)
}

// Transactions coordinates the transactions of the partitions of __transaction_state that this node
// leads. Safe for any goroutine.
type Transactions struct {
	*coordinator.Host[*txn.Coordinator]
	Options
	here      *nodectx.Node
	producers producers
	sender    sender
	joins     gatherer
	counts    counts
}

// New makes the room of a node.
func New(here *nodectx.Node, o Options) *Transactions {
	t := &Transactions{Options: o, here: here}
	t.producers.room = t
	t.joins = gatherer{ask: t.ask, after: here.After, by: make(map[producing]*gathering)}
	t.sender = sender{
		here: here, leaders: o.Leaders, write: o.End, refresh: t.refresh, ours: t.coordinates, over: t.ended,
		ends: make(map[string]*ending), lanes: make(map[way]*lane),
		linger: o.Settings.Millis("transaction.marker.linger.ms"),
	}
	t.Host = coordinator.New(coordinator.Kind[*txn.Coordinator]{
		Name: "transactions", Topic: metadata.TransactionState, Partition: coordination.PartitionOf,
		New: t.core, Retention: retentionEvery, Memory: o.Memory, AfterBatch: t.turned,
	}, o.Coordinator)
	return t
}

func (t *Transactions) core(b coordination.Budget) *txn.Coordinator {
	return txn.New(txn.Config{
		MaxTimeoutMS: int32(t.Settings.Number("transaction.max.timeout.ms")),
		ExpirationMS: t.Settings.Number("transactional.id.expiration.ms"),
		NextID:       t.producers.next,
		Budget:       b,
	})
}

const (
	// retentionEvery is how often cores are asked to forget ids; they look only now and then.
	retentionEvery = time.Minute
	// awakenEvery is how soon after a node begins to lead for the first time it ends what others left.
	awakenEvery = time.Second
)

// Watch has transactions end that nobody asks for, until the node stops: their coordinators load
// whether or not a client comes.
func (t *Transactions) Watch() {
	t.here.Every(awakenEvery, func(time.Time) { t.StartCoordinators() })
}

// Answer has the room answer what other nodes ask of it.
func (t *Transactions) Answer(table *rpc.Registry) { t.answerJoins(table) }

// coordinatorOf is the partition that a transactional id belongs to; nil if the topic is not there.
func (t *Transactions) coordinatorOf(id string) *metadata.Partition {
	topic := t.here.Image().Topics[metadata.TransactionState]
	if topic == nil {
		return nil
	}
	return topic.Partitions[coordination.PartitionOf(id, len(topic.Partitions))]
}

// turned has the transactions end that a core hands out after its turn.
func (t *Transactions) turned(core *txn.Coordinator, epoch int32) {
	for _, e := range core.TakeEndings() {
		t.counts.decided(e)
		t.sender.end(&ending{Ending: e, epoch: epoch, by: t.coordinatorOf(e.TransactionalID)})
	}
}

// ended tells the core that a transaction is over. If this node does not coordinate it any more,
// whoever does has it end again.
func (t *Transactions) ended(e *ending) {
	t.Do(e.TransactionalID, func(now int64, c *txn.Coordinator) {
		c.Ended(now, e.Ending)
		t.counts.ended(now, e.Ending)
	}, func(*protocol.Error) {})
}

// coordinates reports whether this node still coordinates a transaction, in the epoch in which it
// decided.
func (t *Transactions) coordinates(e *ending) bool {
	if e.by == nil { // the topic was deleted a moment ago
		return false
	}
	ref := t.Coordinator.Replica(e.by.RaftGroup)
	if ref == nil || t.here.Stopped() {
		return false
	}
	v := ref.View()
	return v.Role == replica.Leader && v.Epoch == e.epoch
}

// refresh has this node's image catch up with the metadata, by a command that changes next to
// nothing.
func (t *Transactions) refresh(ctx context.Context) error {
	_, err := t.Submit(ctx, metadata.BarrierCommand())
	return err
}
