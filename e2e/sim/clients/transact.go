package clients

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// copiesTopic is written in transactions, and by nobody else.
const copiesTopic = "copies"

// transactor is a program that consumes, transforms and produces: each of its transactions writes
// records and moves the offset of a group of its own. Its input goes on for ever, so all that it
// knows of it is how far it has got; it reads what others wrote, too. It dies now and then, in the
// middle of anything, and whoever comes after it has the same transactional id.
type transactor struct {
	*Client
	coordinator metadata.NodeID // of its transactions
	identity
	life   int
	rushes bool // see Rush
	// implicit is version 2 of transactions (KIP-890): partitions join by themselves, and each
	// transaction has an epoch of its own.
	implicit bool
	next     map[Partition]int32 // sequence numbers
	added    map[Partition]bool  // to the transaction, in version 1
	at       int64               // the group's offset
	lapses   int                 // how many of its groups have lost their offsets with time
	count    int                 // of its transactions, its former lives' included
	position map[Partition]int64 // up to where it has read what others wrote
	asked    bool                // somebody may have heard that the transaction is to be committed
	// stale: something is under way that only another epoch tells from the next transaction
	stale bool
}

// identity is what a producer calls itself.
type identity struct {
	id    int64
	epoch int16
}

// transactionTimeout ends what a dead one left open.
const transactionTimeout = 10 * time.Second

// Transact is a program that consumes, transforms and produces in transactions.
func Transact(c *Client) { transact(c, false) }

func transact(c *Client, rushes bool) {
	t := &transactor{Client: c, position: make(map[Partition]int64)}
	w := c.World
	if w.OneIn(exhaustEpochsOneIn) {
		t.exhaustEpochs()
	}
	for !w.Stopping {
		t.implicit, t.rushes = w.OneIn(2), rushes
		t.life++
		if t.begin() && t.fetchGroupOffset() {
			for t.transaction() && !w.Stopping {
				t.waitForNextTxn()
			}
		}
		t.SleepUpTo(w.ThinkTime())
		if w.OneIn(6) && !w.Stopping {
			t.SleepUpTo(2 * transactionTimeout) // its last transaction is ended for it
		}
		if w.OneIn(abandonIDOneIn) {
			t = t.newSuccessor(c.name)
		}
	}
}

// begin becomes the only one with its transactional id.
func (t *transactor) begin() bool {
	if !t.find() {
		return false
	}
	resp, err := t.ask(t.coordinator, t.newInitProducerIDRequest())
	if err != nil {
		return false
	}
	a := resp.(*kmsg.InitProducerIDResponse)
	t.mustInvite("InitProducerId", a.ErrorCode)
	if a.ErrorCode != 0 {
		return false
	}
	t.renew(identity{a.ProducerID, a.ProducerEpoch})
	return true
}

// renew takes a producer id and epoch, which nobody else ever has. With each epoch sequence numbers
// begin anew.
func (t *transactor) renew(as identity) {
	if as != t.identity || t.next == nil {
		t.identity, t.next = as, make(map[Partition]int32)
	}
	w, me := t.World, fmt.Sprintf("%s in its life %d", t.name, t.life)
	if other, known := w.identityOwners[as]; known && other != me {
		w.ReportViolation(world.AtomicTransactions, "producer id %d and epoch %d are given to %s, and were to %s", as.id, as.epoch, me, other)
	}
	w.identityOwners[as] = me
}

// find asks who coordinates its transactions.
func (t *transactor) find() bool {
	n, ok := t.coordinates(1, t.name)
	t.coordinator = n
	return ok
}

// coordinates asks who coordinates a group (kind 0) or a transactional id (kind 1).
func (c *Client) coordinates(kind int8, key string) (metadata.NodeID, bool) {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version, r.CoordinatorType, r.CoordinatorKey = 3, kind, key
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return -1, false
	}
	a := resp.(*kmsg.FindCoordinatorResponse)
	return metadata.NodeID(a.NodeID), a.ErrorCode == 0
}

// stableOffset is how far a group of a transactor has got; false if it cannot be told now.
func (c *Client) stableOffset(group string) (int64, bool) {
	n, ok := c.coordinates(0, group)
	if !ok {
		return 0, false
	}
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version, r.Group, r.RequireStable = 7, group, true
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic, topic.Partitions = MainTopic, []int32{0}
	r.Topics = append(r.Topics, topic)
	resp, err := c.Request(n, r)
	if err != nil {
		return 0, false
	}
	a := resp.(*kmsg.OffsetFetchResponse)
	if a.ErrorCode != 0 || a.Topics[0].Partitions[0].ErrorCode != 0 {
		return 0, false
	}
	return max(0, a.Topics[0].Partitions[0].Offset), true
}

// again reports whether an error invites a producer of transactions to try again.
func again(code int16) bool { return isRetriable(code) || code == kerr.ConcurrentTransactions.Code }

// mustInvite ends the world if an answer is one that nothing of what happens here explains.
func (t *transactor) mustInvite(what string, code int16) {
	if code == 0 || again(code) {
		return
	}
	switch kerr.TypedErrorForCode(code) {
	// its transaction took too long, or it was away while another life of it came
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidTxnState, kerr.TransactionAbortable, kerr.InvalidProducerIDMapping:
		return
	}
	t.World.ReportViolation(world.Retriable, "%s: %s was answered with %v", t.name, what, kerr.ErrorForCode(code))
}

// transaction does the next piece of work; false if this life of the program ends over it.
func (t *transactor) transaction() bool {
	w := t.World
	t.count++
	t.added, t.asked, t.stale = make(map[Partition]bool), false, false
	work := history.Transaction{Producer: t.group(), Records: map[history.Partition][]string{}, From: t.at, To: t.at + 1 + int64(w.RandIntN(3)), Outcome: history.TxnAborted}
	if w.OneIn(3) {
		work.Reads = t.consume()
	}
	number, began := len(w.transactions), w.Now
	w.transactions = append(w.transactions, work)
	if w.OneIn(8) && !t.writeAside() {
		return false
	}
	if !t.writeAllPartitions(work.Records) {
		return false
	}
	for k := range 1 + w.RandIntN(4) {
		p := Partition{copiesTopic, int32(w.RandIntN(copiesPartitions))}
		value := fmt.Sprintf("%s-%d-%d", t.name, t.count, k)
		work.Records[p.History()] = append(work.Records[p.History()], value)
		if !t.write(p, value) || w.OneIn(60) {
			return false
		}
	}
	if !t.commitOffset(work.To) || w.OneIn(60) {
		return false
	}
	commit := !w.OneIn(5)
	if !commit && w.OneIn(2) {
		t.leave(work.Records)
	}
	if commit {
		w.recordCommitRequested(work)
	}
	ended, alive := t.end(commit)
	w.transactions[number].Outcome = ended
	if ended == history.TxnCommitted {
		t.at, w.lastCommitBegan[work.Producer] = work.To, began
	}
	return alive && !t.stale
}

// consume reads on in what others wrote.
func (t *transactor) consume() (values []string) {
	p := Partition{copiesTopic, int32(t.World.RandIntN(copiesPartitions))}
	seen, next, _ := t.fetchCommitted(p, t.position[p])
	t.position[p] = next
	for _, s := range seen {
		values = append(values, s.Value)
	}
	return values
}

// leave sends a record that it does not wait for: the transaction is aborted at the same moment.
func (t *transactor) leave(records map[history.Partition][]string) {
	p := Partition{copiesTopic, int32(t.World.RandIntN(copiesPartitions))}
	n, ok := t.findLeader(p)
	if !ok || !t.implicit && !t.added[p] && !t.persist(func() (int16, bool) { return t.add(p) }, "AddPartitionsToTxn") {
		return
	}
	value := fmt.Sprintf("%s-%d-left", t.name, t.count)
	records[p.History()] = append(records[p.History()], value)
	t.Send(n, t.production(p, t.following(p, value)))
	t.next[p]++
	t.stale = t.stale || !t.implicit
	t.Wait(t.World.RandDuration(3 * time.Millisecond))
}

// writeAside has a record in the transaction to a topic that may be deleted under it. What becomes
// of the record is not looked at, only that the transaction can go on or end. False if this life
// ends over it.
func (t *transactor) writeAside() bool {
	p := Partition{fmt.Sprintf("side%d", t.World.RandIntN(2)), 0}
	if _, there := t.TopicIDs[p.Topic]; !there {
		return true
	}
	return t.write(p, "aside")
}

// write has a record in the transaction, sending it again until it is acknowledged.
func (t *transactor) write(p Partition, value string) bool {
	b := t.following(p, value)
	return t.persist(func() (int16, bool) {
		if !t.implicit && !t.added[p] {
			if code, ok := t.add(p); !ok || code != 0 {
				return code, ok
			}
			t.added[p] = true
		}
		code, ok := t.produce(p, b)
		if ok && code == 0 {
			t.next[p]++
		}
		return code, ok
	}, "a produce")
}

// persist does something again until it is done; false if it cannot be, or takes too long.
func (t *transactor) persist(do func() (code int16, ok bool), what string) bool {
	for range 1 + t.World.RandIntN(20) {
		code, ok := do()
		switch {
		case ok && code == 0:
			return true
		case ok && !again(code):
			t.mustInvite(what, code)
			return false
		}
		t.SleepUpTo(300 * time.Millisecond)
	}
	return false
}

// following is a record as the next batch of the transaction in a partition.
func (t *transactor) following(p Partition, value string) batch.Batch {
	b := batch.Build([]batch.Record{{Timestamp: t.World.Now.Time().UnixMilli(), Key: []byte("k"), Value: []byte(value)}})
	b.SetProducer(t.id, t.epoch, t.next[p])
	b.SetTransaction(true, false)
	return b
}

func (t *transactor) produce(p Partition, b batch.Batch) (int16, bool) {
	leader, ok := t.findLeader(p)
	if !ok {
		return 0, false
	}
	resp, err := t.ask(leader, t.production(p, b))
	if err != nil {
		delete(t.Leaders, p)
		return 0, false
	}
	code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	if code != 0 {
		delete(t.Leaders, p)
	}
	return code, true
}

// production is the request that produces a batch.
func (t *transactor) production(p Partition, b batch.Batch) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version, r.Acks, r.TimeoutMillis, r.TransactionID = t.World.randomVersion(3, 11), -1, 4000, &t.name
	if t.implicit {
		r.Version = t.World.randomVersion(12, 13)
	}
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.TopicID = p.Topic, t.TopicIDs[p.Topic]
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = p.Number, append(batch.Batch(nil), b...)
	topic.Partitions = append(topic.Partitions, part)
	r.Topics = append(r.Topics, topic)
	return r
}

// add tells the coordinator of a partition, as clients did before KIP-890.
func (t *transactor) add(p Partition) (int16, bool) {
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch = t.World.randomVersion(0, 3), t.name, t.id, t.epoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, []int32{p.Number}
	r.Topics = append(r.Topics, topic)
	resp, err := t.ask(t.coordinator, r)
	if err != nil {
		t.find()
		return 0, false
	}
	return t.coordinated(resp.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode), true
}

// coordinated looks for the coordinator again if an answer says so.
func (t *transactor) coordinated(code int16) int16 {
	if code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code {
		t.find()
	}
	return code
}

// commitOffset moves the group in the transaction.
func (t *transactor) commitOffset(to int64) bool {
	if !t.implicit && !t.persist(t.addGroup, "AddOffsetsToTxn") {
		return false
	}
	return t.persist(func() (int16, bool) {
		n, ok := t.coordinates(0, t.group())
		if !ok {
			return 0, false
		}
		r := kmsg.NewPtrTxnOffsetCommitRequest()
		r.Version, r.TransactionalID, r.Group, r.ProducerID, r.ProducerEpoch = t.World.randomVersion(0, 4), t.name, t.group(), t.id, t.epoch
		if t.implicit {
			r.Version = t.World.randomVersion(5, 6)
		}
		r.Generation = -1
		topic := kmsg.NewTxnOffsetCommitRequestTopic()
		topic.Topic, topic.TopicID = MainTopic, t.TopicIDs[MainTopic]
		part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		part.Offset, part.LeaderEpoch = to, -1
		topic.Partitions = append(topic.Partitions, part)
		r.Topics = append(r.Topics, topic)
		resp, err := t.ask(n, r)
		if err != nil {
			return 0, false
		}
		return resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, true
	}, "TxnOffsetCommit")
}

func (t *transactor) addGroup() (int16, bool) {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = t.World.randomVersion(0, 4), t.name, t.id, t.epoch, t.group()
	resp, err := t.ask(t.coordinator, r)
	if err != nil {
		t.find()
		return 0, false
	}
	return t.coordinated(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode), true
}

// end ends the transaction, and tells what came of it and whether the program goes on. An answer
// that is refused leaves it open what came of an attempt before it that had none.
func (t *transactor) end(commit bool) (ended history.TxnOutcome, alive bool) {
	told := t.persist(func() (int16, bool) {
		r := kmsg.NewPtrEndTxnRequest()
		r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = t.World.randomVersion(0, 4), t.name, t.id, t.epoch, commit
		if t.implicit {
			r.Version = 5
		}
		resp, err := t.ask(t.coordinator, r)
		if err != nil {
			t.asked = t.asked || err != ErrRefused
			t.find()
			return 0, false
		}
		a := resp.(*kmsg.EndTxnResponse)
		t.asked = t.asked || again(a.ErrorCode) // its record may be in the log all the same
		if a.ErrorCode == 0 && t.implicit {
			t.renew(identity{a.ProducerID, a.ProducerEpoch})
		}
		return t.coordinated(a.ErrorCode), true
	}, "EndTxn")
	switch {
	case told && commit:
		return history.TxnCommitted, true
	case commit && t.asked:
		return history.TxnUnknown, false
	}
	return history.TxnAborted, told
}
