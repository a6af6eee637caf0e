package clients

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// copiesTopic receives only transactional writes.
const copiesTopic = "copies"

// txnClient is a consume-transform-produce application. Each transaction writes records and
// advances the client's group offset over a virtual, unbounded input. It also reads other clients'
// output. It crashes at random points and restarts with the same transactional ID.
type txnClient struct {
	*Client
	coordinator metadata.NodeID // transaction coordinator
	producerIdentity
	session int
	burst   bool // see RunBurstTransactions
	// useV2 selects transaction version 2 (KIP-890), which adds partitions implicitly and bumps the
	// epoch for each transaction.
	useV2          bool
	next           map[Partition]int32 // sequence numbers
	added          map[Partition]bool  // partitions added to the transaction (version 1)
	groupOffset    int64               // last committed offset
	expiredGroups  int                 // groups replaced after offset expiry
	count          int                 // transactions across all sessions
	position       map[Partition]int64 // read positions in copiesTopic
	commitMayApply bool                // a broker may have received the commit request
	// needsNewEpoch is set if a delayed request could be attributed to the next transaction.
	needsNewEpoch bool
	// topicIDs contains the IDs that each topic had during this identity's writes.
	topicIDs map[string][]metadata.TopicID
}

// producerIdentity is a producer ID and epoch.
type producerIdentity struct {
	id    int64
	epoch int16
}

// transactionTimeout is the time after which brokers abort an open transaction.
const transactionTimeout = 10 * time.Second

// RunTransactions runs a consume-transform-produce workload.
func RunTransactions(c *Client) { runTxnClient(c, false) }

func runTxnClient(c *Client, burst bool) {
	t := &txnClient{Client: c, position: make(map[Partition]int64)}
	w := c.World
	if w.OneIn(exhaustEpochsOneIn) {
		t.exhaustEpochs()
	}

	for !w.Stopping {
		t.useV2 = w.OneIn(2)
		t.burst = burst
		t.session++
		if t.initProducer() && t.fetchGroupOffset() {
			for t.runTransaction() && !w.Stopping {
				t.waitForNextTxn()
			}
		}

		t.SleepUpTo(w.ThinkTime())
		if w.OneIn(6) && !w.Stopping {
			t.SleepUpTo(2 * transactionTimeout) // let the last transaction time out
		}
		if w.OneIn(abandonIDOneIn) {
			t = t.newSuccessor(c.name)
		}
	}
}

// initProducer obtains a producer ID and epoch, fencing earlier sessions.
func (t *txnClient) initProducer() bool {
	if !t.findTxnCoordinator() {
		return false
	}

	resp, err := t.requestWithFaults(t.coordinator, t.newInitProducerIDRequest())
	if err != nil {
		return false
	}

	result := resp.(*kmsg.InitProducerIDResponse)
	t.checkTxnError("InitProducerId", result.ErrorCode)
	if result.ErrorCode != 0 {
		return false
	}

	t.setIdentity(producerIdentity{id: result.ProducerID, epoch: result.ProducerEpoch})
	return true
}

// setIdentity adopts a producer ID and epoch and verifies that they are unique. A new identity
// resets the sequence numbers.
func (t *txnClient) setIdentity(identity producerIdentity) {
	if identity != t.producerIdentity || t.next == nil {
		t.producerIdentity = identity
		t.next = make(map[Partition]int32)
		t.topicIDs = make(map[string][]metadata.TopicID)
	}

	w := t.World
	me := fmt.Sprintf("%s session %d", t.name, t.session)
	if other, known := w.identityOwners[identity]; known && other != me {
		w.ReportViolation(world.AtomicTransactions, "producer ID %d and epoch %d were assigned to both %s and %s",
			identity.id, identity.epoch, me, other)
	}
	w.identityOwners[identity] = me
}

// findTxnCoordinator looks up the transaction coordinator.
func (t *txnClient) findTxnCoordinator() bool {
	n, ok := t.lookupCoordinator(1, t.name)
	t.coordinator = n
	return ok
}

// lookupCoordinator returns the coordinator of a group (kind 0) or transactional ID (kind 1).
func (c *Client) lookupCoordinator(kind int8, key string) (metadata.NodeID, bool) {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version = 3
	r.CoordinatorType = kind
	r.CoordinatorKey = key
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return -1, false
	}
	a := resp.(*kmsg.FindCoordinatorResponse)
	return metadata.NodeID(a.NodeID), a.ErrorCode == 0
}

// stableOffset fetches a group's offset with RequireStable. It returns false on any error.
func (c *Client) stableOffset(group string) (int64, bool) {
	n, ok := c.lookupCoordinator(0, group)
	if !ok {
		return 0, false
	}

	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 7
	r.Group = group
	r.RequireStable = true
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic = MainTopic
	topic.Partitions = []int32{0}
	r.Topics = append(r.Topics, topic)

	resp, err := c.Request(n, r)
	if err != nil {
		return 0, false
	}

	result := resp.(*kmsg.OffsetFetchResponse)
	if result.ErrorCode != 0 || result.Topics[0].Partitions[0].ErrorCode != 0 {
		return 0, false
	}
	return max(0, result.Topics[0].Partitions[0].Offset), true
}

// isTxnRetriable reports whether a transactional producer may retry after code.
func isTxnRetriable(code int16) bool {
	return isRetriable(code) || code == kerr.ConcurrentTransactions.Code
}

// checkTxnError reports a violation for an error that the injected faults cannot cause.
func (t *txnClient) checkTxnError(operation string, code int16) {
	if code == 0 || isTxnRetriable(code) {
		return
	}
	switch kerr.TypedErrorForCode(code) {
	// The transaction timed out or another session fenced this producer.
	case kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidTxnState, kerr.TransactionAbortable,
		kerr.InvalidProducerIDMapping:
		return
	}
	t.World.ReportViolation(world.Retriable, "%s: unexpected %s error: %v", t.name, operation, kerr.ErrorForCode(code))
}

// runTransaction runs one transaction. It returns false if the session must restart.
func (t *txnClient) runTransaction() bool {
	w := t.World
	t.count++
	t.added = make(map[Partition]bool)
	t.commitMayApply = false
	t.needsNewEpoch = false
	work := history.Transaction{
		Producer: t.group(),
		Records:  map[history.Partition][]string{},
		From:     t.groupOffset,
		To:       t.groupOffset + 1 + int64(w.RandIntN(3)),
		Outcome:  history.TxnAborted,
	}

	if w.OneIn(3) {
		work.Reads = t.consume()
	}

	// Add the transaction to the history before its first write, because the session can end at any
	// later step. It counts as aborted until EndTxn shows otherwise.
	number := len(w.transactions)
	began := w.Now
	w.transactions = append(w.transactions, work)

	if w.OneIn(8) && !t.writeToSideTopic() {
		return false
	}
	if !t.writeAllPartitions(work.Records) {
		return false
	}

	for k := range 1 + w.RandIntN(4) {
		p := Partition{Topic: copiesTopic, Number: int32(w.RandIntN(copiesPartitions))}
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
		t.produceWithoutWaiting(work.Records)
	}
	if commit {
		w.recordCommitRequested(work)
	}

	outcome, alive := t.endTransaction(commit)
	w.transactions[number].Outcome = outcome
	if outcome == history.TxnCommitted {
		t.groupOffset = work.To
		w.lastCommitBegan[work.Producer] = began
	}
	return alive && !t.needsNewEpoch
}

// consume returns the next committed values of a random output partition.
func (t *txnClient) consume() (values []string) {
	p := Partition{Topic: copiesTopic, Number: int32(t.World.RandIntN(copiesPartitions))}
	seen, next, _ := t.fetchCommitted(p, t.position[p])
	t.position[p] = next
	for _, s := range seen {
		values = append(values, s.Value)
	}
	return values
}

// produceWithoutWaiting sends a record that races with the subsequent abort.
func (t *txnClient) produceWithoutWaiting(records map[history.Partition][]string) {
	p := Partition{Topic: copiesTopic, Number: int32(t.World.RandIntN(copiesPartitions))}
	n, ok := t.findLeader(p)
	if !ok {
		return
	}
	if !t.useV2 && !t.added[p] {
		addPartition := func() (int16, bool) { return t.addPartition(p) }
		if !t.retry(addPartition, "AddPartitionsToTxn") {
			return
		}
	}

	value := fmt.Sprintf("%s-%d-left", t.name, t.count)
	records[p.History()] = append(records[p.History()], value)
	t.Send(n, t.newProduceRequest(p, t.nextBatch(p, value)))
	t.next[p]++
	t.needsNewEpoch = t.needsNewEpoch || !t.useV2
	t.Wait(t.World.RandDuration(3 * time.Millisecond))
}

// writeToSideTopic writes to a topic that may be deleted during the transaction. Only transaction
// progress is verified, not the record. It returns false if the session must restart.
func (t *txnClient) writeToSideTopic() bool {
	p := Partition{Topic: fmt.Sprintf("side%d", t.World.RandIntN(2)), Number: 0}
	if _, exists := t.TopicIDs[p.Topic]; !exists {
		return true
	}
	return t.write(p, "aside")
}

// write produces a record in the transaction, with retries.
func (t *txnClient) write(p Partition, value string) bool {
	b := t.nextBatch(p, value)
	return t.retry(func() (int16, bool) {
		if !t.useV2 && !t.added[p] {
			if code, ok := t.addPartition(p); !ok || code != 0 {
				return code, ok
			}
			t.added[p] = true
		}

		t.recordTopicIDs(p.Topic)
		code, ok := t.produce(p, b)
		t.recordTopicIDs(p.Topic)
		if ok && code == 0 {
			t.next[p]++
		}

		if code == kerr.OutOfOrderSequenceNumber.Code && b.BaseSequence() > 0 && len(t.topicIDs[p.Topic]) > 1 {
			// A recreated topic expects sequence 0. Like the Java producer, abort and bump the
			// epoch.
			code = kerr.TransactionAbortable.Code
		}
		return code, ok
	}, "Produce")
}

// recordTopicIDs records the topic's ID on every running node. Several IDs show that the topic was
// recreated.
func (t *txnClient) recordTopicIDs(name string) {
	for _, m := range t.World.RunningMachines() {
		if m.Process.Node == nil {
			continue
		}
		if topic := m.Process.Node.Image().Topics[name]; topic != nil && !slices.Contains(t.topicIDs[name], topic.ID) {
			t.topicIDs[name] = append(t.topicIDs[name], topic.ID)
		}
	}
}

// retry calls do until it succeeds. It returns false after a non-retriable error or a random
// attempt limit.
func (t *txnClient) retry(do func() (code int16, ok bool), operation string) bool {
	for range 1 + t.World.RandIntN(20) {
		code, ok := do()
		switch {
		case ok && code == 0:
			return true
		case ok && !isTxnRetriable(code):
			t.checkTxnError(operation, code)
			return false
		}
		t.SleepUpTo(300 * time.Millisecond)
	}
	return false
}

// nextBatch builds a single-record transactional batch with the next sequence number.
func (t *txnClient) nextBatch(p Partition, value string) batch.Batch {
	b := batch.Build([]batch.Record{
		{Timestamp: t.World.Now.Time().UnixMilli(), Key: []byte("k"), Value: []byte(value)},
	})
	b.SetProducer(t.id, t.epoch, t.next[p])
	b.SetTransaction(true, false)
	return b
}

func (t *txnClient) produce(p Partition, b batch.Batch) (int16, bool) {
	leader, ok := t.findLeader(p)
	if !ok {
		return 0, false
	}

	resp, err := t.requestWithFaults(leader, t.newProduceRequest(p, b))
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

// newProduceRequest builds a transactional Produce request for b.
func (t *txnClient) newProduceRequest(p Partition, b batch.Batch) *kmsg.ProduceRequest {
	r := kmsg.NewPtrProduceRequest()
	r.Version = t.World.randomVersion(3, 11)
	r.Acks = -1
	r.TimeoutMillis = 4000
	r.TransactionID = &t.name
	if t.useV2 {
		r.Version = t.World.randomVersion(12, 13)
	}

	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = p.Topic
	topic.TopicID = t.TopicIDs[p.Topic]
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition = p.Number
	part.Records = append(batch.Batch(nil), b...)
	topic.Partitions = append(topic.Partitions, part)
	r.Topics = append(r.Topics, topic)
	return r
}

// addPartition sends AddPartitionsToTxn, as clients did before KIP-890.
func (t *txnClient) addPartition(p Partition) (int16, bool) {
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = t.World.randomVersion(0, 3)
	r.TransactionalID = t.name
	r.ProducerID = t.id
	r.ProducerEpoch = t.epoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic = p.Topic
	topic.Partitions = []int32{p.Number}
	r.Topics = append(r.Topics, topic)

	resp, err := t.requestWithFaults(t.coordinator, r)
	if err != nil {
		t.findTxnCoordinator()
		return 0, false
	}
	return t.refreshCoordinatorOnError(resp.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode), true
}

// refreshCoordinatorOnError repeats coordinator discovery if code requires it, and returns code.
func (t *txnClient) refreshCoordinatorOnError(code int16) int16 {
	if code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code {
		t.findTxnCoordinator()
	}
	return code
}

// commitOffset commits the group offset in the transaction.
func (t *txnClient) commitOffset(to int64) bool {
	if !t.useV2 && !t.retry(t.addGroup, "AddOffsetsToTxn") {
		return false
	}

	return t.retry(func() (int16, bool) {
		n, ok := t.lookupCoordinator(0, t.group())
		if !ok {
			return 0, false
		}

		r := kmsg.NewPtrTxnOffsetCommitRequest()
		r.Version = t.World.randomVersion(0, 4)
		r.TransactionalID = t.name
		r.Group = t.group()
		r.ProducerID = t.id
		r.ProducerEpoch = t.epoch
		if t.useV2 {
			r.Version = t.World.randomVersion(5, 6)
		}
		r.Generation = -1
		topic := kmsg.NewTxnOffsetCommitRequestTopic()
		topic.Topic = MainTopic
		topic.TopicID = t.TopicIDs[MainTopic]
		part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		part.Offset = to
		part.LeaderEpoch = -1
		topic.Partitions = append(topic.Partitions, part)
		r.Topics = append(r.Topics, topic)

		resp, err := t.requestWithFaults(n, r)
		if err != nil {
			return 0, false
		}
		return resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, true
	}, "TxnOffsetCommit")
}

func (t *txnClient) addGroup() (int16, bool) {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version = t.World.randomVersion(0, 4)
	r.TransactionalID = t.name
	r.ProducerID = t.id
	r.ProducerEpoch = t.epoch
	r.Group = t.group()
	resp, err := t.requestWithFaults(t.coordinator, r)
	if err != nil {
		t.findTxnCoordinator()
		return 0, false
	}
	return t.refreshCoordinatorOnError(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode), true
}

// endTransaction commits or aborts, and returns the outcome and whether the session can continue. A
// rejected retry does not resolve an earlier attempt that got no response.
func (t *txnClient) endTransaction(commit bool) (outcome history.TxnOutcome, alive bool) {
	succeeded := t.retry(func() (int16, bool) {
		r := kmsg.NewPtrEndTxnRequest()
		r.Version = t.World.randomVersion(0, 4)
		r.TransactionalID = t.name
		r.ProducerID = t.id
		r.ProducerEpoch = t.epoch
		r.Commit = commit
		if t.useV2 {
			r.Version = 5
		}

		resp, err := t.requestWithFaults(t.coordinator, r)
		if err != nil {
			t.commitMayApply = t.commitMayApply || err != ErrRefused
			t.findTxnCoordinator()
			return 0, false
		}

		result := resp.(*kmsg.EndTxnResponse)
		// After a retriable error, the decision may still have been logged.
		t.commitMayApply = t.commitMayApply || isTxnRetriable(result.ErrorCode)
		if result.ErrorCode == 0 && t.useV2 {
			t.setIdentity(producerIdentity{id: result.ProducerID, epoch: result.ProducerEpoch})
		}
		return t.refreshCoordinatorOnError(result.ErrorCode), true
	}, "EndTxn")

	switch {
	case succeeded && commit:
		return history.TxnCommitted, true
	case commit && t.commitMayApply:
		return history.TxnUnknown, false
	}
	return history.TxnAborted, succeeded
}
