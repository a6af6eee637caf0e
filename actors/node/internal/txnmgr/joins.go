package txnmgr

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Questions for the coordinator of a transaction, which are answered with Kafka's code: whether one
// partition belongs to it, and to have several do.
var (
	joinQuestion  = rpc.Method[txn.Join, int16]{Name: "join"}
	joinsQuestion = rpc.Method[txn.Joins, int16]{Name: "joins"}
)

// How long the coordinator is asked again if it moves or does not answer: about an election. Who
// produces waits for it, and so do its other requests.
const (
	joinWithin = 5 * time.Second
	joinAgain  = 20 * time.Millisecond // at first, and at most sixteen times as long
)

// answerJoins answers nodes that lead partitions.
func (t *Transactions) answerJoins(table *rpc.Registry) {
	joinQuestion.HandleAsync(table, func(_ metadata.NodeID, j txn.Join, reply func(int16, error)) {
		t.joinHere([]joining{{Join: j}}, byCode(reply))
	})
	joinsQuestion.HandleAsync(table, func(_ metadata.NodeID, j txn.Joins, reply func(int16, error)) {
		t.joinsHere(j, byCode(reply))
	})
}

func byCode(reply func(int16, error)) func(*kerr.Error) {
	return func(err *kerr.Error) {
		if err != nil {
			reply(err.Code, nil)
			return
		}
		reply(0, nil)
	}
}

// joinHere asks the coordinator on this node.
func (t *Transactions) joinHere(all []joining, done func(*kerr.Error)) {
	if len(all) > 1 {
		t.joinsHere(together(all), done)
		return
	}
	t.Do(all[0].TransactionalID, func(now int64, c *txn.Coordinator) { c.Join(now, all[0].Join, done) },
		func(err *protocol.Error) { done(err.Kafka) })
}

func (t *Transactions) joinsHere(j txn.Joins, done func(*kerr.Error)) {
	t.Do(j.TransactionalID, func(now int64, c *txn.Coordinator) { c.JoinAll(now, j, done) },
		func(err *protocol.Error) { done(err.Kafka) })
}

// together is what joins of one transaction ask for.
func together(all []joining) txn.Joins {
	j := all[0]
	out := txn.Joins{TransactionalID: j.TransactionalID, ProducerID: j.ProducerID, ProducerEpoch: j.ProducerEpoch, Topics: map[string][]int32{}}
	for _, j := range all {
		out.Topics[j.Topic] = append(out.Topics[j.Topic], j.Partition)
		out.RaftGroup = max(out.RaftGroup, j.RaftGroup)
	}
	return out
}

// Join asks the coordinator of a transaction, wherever it is, for a partition that this node leads;
// see txn.Join. done is called once, on any goroutine; Join does not block.
func (t *Transactions) Join(j txn.Join, done func(*protocol.Error)) {
	one := joining{j, func(err *kerr.Error) { done(refusal(j, err)) }}
	if j.VerifyOnly { // nothing is written, and each has an answer of its own
		t.ask([]joining{one}, one.done)
		return
	}
	t.joins.join(one)
}

// ask asks for partitions of one transaction until there is an answer that stands.
func (t *Transactions) ask(all []joining, done func(*kerr.Error)) {
	t.tryJoin(all, t.here.Now().Add(joinWithin), joinAgain, done)
}

func (t *Transactions) tryJoin(all []joining, until time.Time, pause time.Duration, done func(*kerr.Error)) {
	outcome := func(err *kerr.Error) {
		if !movable(err) || t.here.Stopped() || !t.here.Now().Add(pause).Before(until) {
			done(err)
			return
		}
		t.here.After(pause, func() { t.tryJoin(all, until, min(2*pause, 16*joinAgain), done) })
	}
	p := t.coordinatorOf(all[0].TransactionalID)
	if p == nil {
		outcome(kerr.CoordinatorNotAvailable)
		return
	}
	switch l := t.Leaders.LeaderOf(p.RaftGroup); {
	case !l.Known:
		outcome(kerr.CoordinatorNotAvailable)
	case l.Node == t.here.ID:
		t.joinHere(all, outcome)
	case !t.here.StartTask(func() { outcome(t.askAt(l.Node, all, until)) }):
		done(kerr.CoordinatorNotAvailable)
	}
}

// askAt asks the coordinator on another node.
func (t *Transactions) askAt(at metadata.NodeID, all []joining, until time.Time) *kerr.Error {
	ctx, cancel := t.here.Timeout(t.here.Context, until.Sub(t.here.Now()))
	defer cancel()
	code, err := int16(0), error(nil)
	if len(all) == 1 {
		code, err = joinQuestion.Call(ctx, t.here.Transport, at, all[0].Join)
	} else {
		code, err = joinsQuestion.Call(ctx, t.here.Transport, at, together(all))
	}
	if older := new(transport.RemoteError); len(all) > 1 && errors.As(err, &older) {
		return t.askEach(at, all, until)
	}
	if err != nil {
		t.here.Log.Debug("the coordinator of a transaction could not be asked", "node", at, "transactional_id", all[0].TransactionalID, "error", err)
		return kerr.CoordinatorNotAvailable
	}
	return kerr.TypedErrorForCode(code)
}

// askEach asks for one partition at a time a node whose build knows no other way.
func (t *Transactions) askEach(at metadata.NodeID, all []joining, until time.Time) *kerr.Error {
	errs := make([]*kerr.Error, len(all))
	asks := make([]func(), len(all))
	for i := range all {
		asks[i] = func() { errs[i] = t.askAt(at, all[i:i+1], until) }
	}
	actors.RunConcurrently(t.here.Runtime, asks...)
	first := slices.IndexFunc(errs, func(err *kerr.Error) bool { return err != nil })
	if first < 0 {
		return nil
	}
	return errs[first]
}

// movable reports whether another coordinator, or the same one later, may say something else.
func movable(err *kerr.Error) bool {
	return err == kerr.NotCoordinator || err == kerr.CoordinatorNotAvailable || err == kerr.CoordinatorLoadInProgress
}

func refusal(j txn.Join, err *kerr.Error) *protocol.Error {
	if err == nil {
		return nil
	}
	return protocol.Errorf(err, "the coordinator of transactional id %q does not have %s/%d in the transaction of producer %d, epoch %d: %s",
		j.TransactionalID, j.Topic, j.Partition, j.ProducerID, j.ProducerEpoch, err.Description)
}
