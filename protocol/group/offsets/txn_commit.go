package offsets

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Admission is a producer's leave to commit offsets in its transaction. Where nothing of the
// transaction is in the partition yet, its coordinator must be asked (see Joined): else an offset
// that comes late would be pending for ever, in a transaction that has ended.
type Admission struct {
	producer  int64
	epoch     int16
	joined    bool
	overtaken bool // the transaction may have ended since
}

// Joined reports whether the partition is known to be part of the transaction.
func (a *Admission) Joined() bool { return a.joined }

// Admit begins a TxnOffsetCommit request. It is followed by CommitInTransaction or by Dismiss, on
// this core.
func (c *Groups) Admit(r *kmsg.TxnOffsetCommitRequest) (*Admission, *kerr.Error) {
	p := c.producers[r.ProducerID]
	switch {
	case r.ProducerID < 0 || r.ProducerEpoch < 0:
		return nil, kerr.InvalidProducerIDMapping
	case r.Group == "" || len(r.Group) > MaxGroupBytes:
		return nil, kerr.InvalidGroupID
	case p != nil && r.ProducerEpoch < p.epoch:
		return nil, kerr.InvalidProducerEpoch
	}
	// The transaction before may not have ended here yet: its coordinator says when it has.
	a := &Admission{producer: r.ProducerID, epoch: r.ProducerEpoch, joined: p != nil && p.groups != nil && p.epoch == r.ProducerEpoch}
	if c.admitted == nil {
		c.admitted = make(map[int64][]*Admission)
	}
	c.admitted[a.producer] = append(c.admitted[a.producer], a)
	return a, nil
}

// Dismiss ends a request that is not gone on with, and reports whether it was this core's and its
// transaction may still be open.
func (c *Groups) Dismiss(a *Admission) bool {
	all := c.admitted[a.producer]
	at := slices.Index(all, a)
	if at < 0 {
		return false
	}
	if all = slices.Delete(all, at, at+1); len(all) == 0 {
		delete(c.admitted, a.producer)
	} else {
		c.admitted[a.producer] = all
	}
	return !a.overtaken
}

// overtake tells those who are about to write in a producer's transaction that it may have ended.
func (c *Groups) overtake(m batch.Marker, version int8) {
	for _, a := range c.admitted[m.ProducerID] {
		a.overtaken = a.overtaken || m.MayEnd(a.epoch, version)
	}
}

// CommitInTransaction takes a TxnOffsetCommit request whose topics are named, once the partition is
// part of the transaction. Its offsets count when the transaction is committed.
func (c *Groups) CommitInTransaction(now int64, r *kmsg.TxnOffsetCommitRequest, a *Admission, topics Topics, reply coordination.Reply) {
	refuse := func(err *kerr.Error) { reply(RefuseInTransaction(r, err)) }
	if !slices.Contains(c.admitted[a.producer], a) {
		refuse(kerr.NotCoordinator) // it was another core's
		return
	}
	if !c.Dismiss(a) {
		refuse(overtaken(r))
		return
	}
	if p := c.producers[a.producer]; p != nil && p.groups != nil && p.epoch != a.epoch {
		refuse(kerr.ConcurrentTransactions)
		return
	}
	by := coordination.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch, Transactional: true}
	c.commit(now, by, plainCommit(r), topics, func(out kmsg.Response) {
		reply(inTransaction(r, out.(*kmsg.OffsetCommitResponse)))
	})
}

// overtaken is what a request is told before which a marker came. From version 5 on, where every
// transaction has an epoch of its own, that may have been the marker of the transaction before: the
// producer asks again, and is told by its epoch if it was not.
func overtaken(r *kmsg.TxnOffsetCommitRequest) *kerr.Error {
	if r.Version >= 5 {
		return kerr.ConcurrentTransactions
	}
	return kerr.InvalidTxnState
}

// plainCommit is the request without its transaction.
func plainCommit(r *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	out := kmsg.NewPtrOffsetCommitRequest()
	out.Group, out.Generation, out.MemberID, out.InstanceID, out.Version = r.Group, r.Generation, r.MemberID, r.InstanceID, 8
	if r.Version >= 6 {
		out.Version = 10
	}
	for _, t := range r.Topics {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetCommitRequestTopicPartition()
			part.Partition, part.Offset, part.LeaderEpoch, part.Metadata = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// inTransaction answers a request with what became of it without its transaction.
func inTransaction(r *kmsg.TxnOffsetCommitRequest, from *kmsg.OffsetCommitResponse) *kmsg.TxnOffsetCommitResponse {
	out := r.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, t := range from.Topics {
		topic := kmsg.NewTxnOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			part := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			part.Partition, part.ErrorCode = p.Partition, p.ErrorCode
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// RefuseInTransaction answers a request of which nothing is committed.
func RefuseInTransaction(r *kmsg.TxnOffsetCommitRequest, err *kerr.Error) *kmsg.TxnOffsetCommitResponse {
	return inTransaction(r, refusedCommit(plainCommit(r), err))
}

// mayCommitInTransaction is mayCommit for a transaction. A producer that names no member may commit
// whoever is one (before KIP-447 it could not name any), and a member also while the others join.
// Nobody may for a share group, which has no offsets.
func mayCommitInTransaction(g *Group, now int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	shares := g != nil && g.kind.Type() == Share
	if r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil && !shares {
		return nil
	}
	err := mayCommit(g, now, coordination.NoProducer, r)
	if err == kerr.RebalanceInProgress {
		return nil
	}
	return err
}
