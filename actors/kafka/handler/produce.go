package handler

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	 3  transactional id; batches of magic 2
//	 5  log start offset
//	 8  error records and message (KIP-467)
//	10  current leader and its endpoint (KIP-951)
//	13  topic ids
//
// acks=1 waits for the commit like acks=all, because Raft may discard entries that only the leader has.

// produceState tracks an in-flight Produce request. The response is sent when all partitions have a
// result or the request times out.
//
// A request can contain batches for many partitions, whose replicas commit independently. The
// connection's reader validates the batches and sends them to their replicas before it reads the
// next request, which preserves the order of pipelined records. It does not wait for the commits:
// the replica actors report their results concurrently with the reader and the timer, under mu. A
// quota must not delay the appends, because the next request could then overtake them.
//
// A timeout answers the client but does not withdraw the appends, which may still commit. The
// request therefore retains the memory of its records until every append has committed or failed.
// Otherwise, a client with a short timeout could queue unlimited records for a slow disk.
type produceState struct {
	call             *Call
	response         *kmsg.ProduceResponse
	acks             int16
	deadline         time.Time      // end of the request's timeout
	recordErrorCount int            // record errors in the response; used only by the reader goroutine
	firstTxnBatches  int            // see countFirstTxnBatches
	schemas          host.Validator // nil unless a topic validates schemas; used only by the reader goroutine

	rejections *connectionRejections

	mu        sync.Mutex
	remaining int // partitions without a result, plus one until all appends have started
	// replicating is the part of remaining that is committed and waits for min.insync.replicas.
	replicating      int
	replicatingBytes int // size of their records, until it is returned to the request budget
	// release frees the request's memory after the last append completes, which may be long after a
	// timeout response.
	release   func()
	redirects []produceRedirect
	responded bool
	timer     actors.Timer
	counters  *inflight.Counters
}

// produceRedirect is a rejected partition whose response needs a leader hint.
type produceRedirect struct {
	partition *metadata.Partition
	response  *kmsg.ProduceResponseTopicPartition
}

// produce handles a Produce request. It validates each batch and sends it to the partition's leader
// replica without waiting for the commit.
func produce(c *Call) {
	request := new(*c.Body.(*kmsg.ProduceRequest)) // a copy, because in-process callers reuse their requests
	c.Body = request
	r := request.ResponseKind().(*kmsg.ProduceResponse)
	timeout := time.Duration(request.TimeoutMillis) * time.Millisecond
	p := &produceState{
		call:            c,
		response:        r,
		acks:            request.Acks,
		deadline:        c.Cluster.Runtime().Now().Add(timeout),
		firstTxnBatches: countFirstTxnBatches(request),
		rejections:      c.connectionRejections(),
		remaining:       1,
		release:         c.pending.Hold(),
		counters:        c.Cluster.InFlight(),
	}

	image := p.call.Cluster.Image()
	requestErr := c.checkProduce(request)
	r.Topics = make([]kmsg.ProduceResponseTopic, len(request.Topics))
	for i := range request.Topics {
		p.appendTopic(image, &request.Topics[i], &r.Topics[i], requestErr)
	}

	request.Topics = nil // The replicas copy the records, so the frame can be freed before they are committed.
	p.schemas = nil

	if request.Acks != 0 {
		p.startTimeout(timeout)
	}

	// Release the initial count, which kept early results from completing the request.
	p.recordResult(func() {})
}

// checkProduce returns an error that applies to every partition of the request, or nil.
func (c *Call) checkProduce(r *kmsg.ProduceRequest) *protocol.Error {
	if r.Acks < -1 || r.Acks > 1 {
		return protocol.Errorf(kerr.InvalidRequiredAcks, "acks must be -1 (all), 0 or 1, not %d", r.Acks)
	}
	return c.checkTransaction(r)
}

// startTimeout starts the request timer if any append is still pending.
func (p *produceState) startTimeout(timeout time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.remaining > 1 {
		p.timer = p.call.Cluster.Runtime().After(timeout, p.expire)
		p.counters.Acquire(inflight.Waits, 1)
	}
}

// expire fails the pending partitions with REQUEST_TIMED_OUT and sends the response.
func (p *produceState) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.responded {
		return
	}

	for i := range p.response.Topics {
		topic := &p.response.Topics[i]
		for k := range topic.Partitions {
			if part := &topic.Partitions[k]; part.ErrorCode == pendingErrorCode {
				setProduceError(part, errReplicationTimeout)
				p.call.recordProduceTimeout(topic, part.Partition, errReplicationTimeout)
			}
		}
	}
	p.respondLocked()
}

var errReplicationTimeout = protocol.Errorf(kerr.RequestTimedOut,
	"timed out waiting for replication: a majority of the replicas must be available, "+
		"and acks=all also waits for min.insync.replicas")

// pendingErrorCode is a placeholder that marks partitions whose append is in flight.
const pendingErrorCode = -2

// recordResult completes one partition. Unless the request has timed out, it calls set with p.mu
// held and responds after the last result.
func (p *produceState) recordResult(set func()) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.remaining--
	if p.remaining == 0 {
		defer p.release()
	}
	p.releaseCommittedRecordsLocked()

	// After a timeout, the connection's writer owns the response, so a late result must not modify
	// it.
	if p.responded {
		return
	}

	set()
	if p.remaining == 0 {
		if p.timer != nil {
			p.timer.Stop()
		}
		p.respondLocked()
	}
}

func (p *produceState) respondLocked() {
	p.responded = true
	if p.timer != nil {
		p.counters.Release(inflight.Waits, 1)
	}

	if p.acks == 0 {
		p.finishWithoutResponse()
		return
	}
	if len(p.redirects) > 0 {
		p.respondWithLeaderHints()
		return
	}
	p.call.Respond(p.response)
}

// respondWithLeaderHints sends the response once the rejected partitions have their new leaders. A
// leader that transfers a partition rejects its queued writes before it knows its successor. The
// caller must have set p.responded, after which nothing else modifies the response.
func (p *produceState) respondWithLeaderHints() {
	raftGroups := func(yield func(storage.RaftGroupID) bool) {
		for _, r := range p.redirects {
			if !yield(r.partition.RaftGroup) {
				return
			}
		}
	}

	p.call.afterElections(raftGroups, p.deadline.Sub(p.call.Cluster.Runtime().Now()), func() {
		for _, r := range p.redirects {
			p.addLeaderHint(r.partition, r.response)
		}
		p.call.Respond(p.response)
	})
}

// finishWithoutResponse completes a request with acks=0. Such requests also remain in flight until
// their records are in the log, or a client could fill memory faster than the disk drains it. As in
// Kafka, a failure closes the connection, which causes the client to refresh its metadata.
func (p *produceState) finishWithoutResponse() {
	for _, t := range p.response.Topics {
		for _, part := range t.Partitions {
			if part.ErrorCode != 0 {
				p.call.CloseConnection(fmt.Errorf("produce with acks=0 to %s-%d: %w",
					t.Topic, part.Partition, kerr.ErrorForCode(part.ErrorCode)))
				return
			}
		}
	}
	p.call.Respond(nil)
}

// appendTopic authorizes one topic and starts its appends. A non-nil requestErr fails all
// partitions.
func (p *produceState) appendTopic(
	image *metadata.Image, request *kmsg.ProduceRequestTopic, out *kmsg.ProduceResponseTopic,
	requestErr *protocol.Error,
) {
	out.Topic = request.Topic
	out.TopicID = request.TopicID
	out.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(request.Partitions))

	t, unknown := p.call.TopicInImage(image, request.Topic, request.TopicID, p.response.Version >= 13, authz.Write)
	for k := range request.Partitions {
		part := &out.Partitions[k]
		*part = kmsg.NewProduceResponseTopicPartition()
		part.Partition = request.Partitions[k].Partition
		part.LogAppendTime = -1
		part.LogStartOffset = -1
		part.BaseOffset = -1

		err := requestErr
		if err == nil {
			err = unknown
		}
		if err == nil {
			err = p.appendPartition(t, &request.Partitions[k], part)
		}
		if err != nil {
			p.rejections.record(newProducerBatch(t, part.Partition, request.Partitions[k].Records), err)
			setProduceError(part, err)
			if t != nil {
				p.call.pending.BlameTopic(t.ID)
			}
		}
	}
}

func setProduceError(part *kmsg.ProduceResponseTopicPartition, err *protocol.Error) {
	part.ErrorCode = err.Kafka.Code
	part.ErrorMessage = protocol.Detail(err)
}

// appendPartition validates one partition's batch and sends it to the leader replica.
func (p *produceState) appendPartition(
	t *metadata.Topic, request *kmsg.ProduceRequestTopicPartition, part *kmsg.ProduceResponseTopicPartition,
) *protocol.Error {
	leader, err := lookupLeaderReplica(p.call.Cluster, t, request.Partition, -1)
	if err != nil {
		if leader.ref != nil {
			leader.ref.NotifyRejected(request.Records) // This replica may become leader soon.
		}
		p.mu.Lock() // Another partition's callback may add a redirect concurrently.
		defer p.mu.Unlock()
		p.addRedirectLocked(leader.partition, part)
		return err
	}

	b, err := parseProduceBatch(request.Records, p.response.Version)
	if err != nil {
		p.call.logMalformedBatch(t.Name, request.Partition, err)
		return err
	}
	if err := p.call.Cluster.Image().CheckOperation(t, metadata.OpProduce); err != nil {
		return err
	}

	validator := newBatchValidator(p.call.Cluster, t)
	validator.recordErrorBudget = maxRecordErrors - p.recordErrorCount
	validator.inspector = p.beginSchemaValidation(t)
	validator.headers = p.call.beginTraceCollection(p.call.pending.Tracer())
	validator.limitsDelays = true
	b, err = validator.validate(b)
	p.recordErrorCount += len(validator.recordErrors)
	if err != nil {
		part.ErrorRecords = validator.recordErrors
		if validator.malformed {
			p.call.logMalformedBatch(t.Name, request.Partition, err)
		}
		return err
	}

	minISR := 0
	if p.acks == -1 {
		minISR = t.MinISR(leader.partition)
	}

	// The producer retries this error, and may already have sent its next batch. NotifyRejected
	// prevents that batch from overtaking the retry if the ISR recovers in between.
	if len(leader.view.InSync) < minISR {
		leader.ref.NotifyRejected(b)
		return protocol.Errorf(kerr.NotEnoughReplicas, "%d replicas are in sync, min.insync.replicas is %d",
			len(leader.view.InSync), minISR)
	}

	rejection, recordErrors, err := p.finishSchemaValidation(t, b)
	if err != nil {
		leader.ref.NotifyRejected(b)
		return err
	}

	// Mark and count the partition before sending the append, because Done can run immediately.
	part.ErrorCode = pendingErrorCode
	p.mu.Lock()
	p.remaining++
	p.mu.Unlock()
	p.counters.Acquire(inflight.Records, 1)
	p.call.pending.TopicTraffic(t.ID).AddProduced(len(request.Records), int(b.Count()))

	sent := newProducerBatch(t, request.Partition, b)
	join := p.newTxnJoinRequest(b, t, request.Partition)
	appendRequest := &replica.AppendRequest{
		Batches:            b,
		Epoch:              -1,
		MinISR:             minISR,
		UseLogAppendTime:   validator.settings.AppendTime,
		Rejection:          rejection,
		MayFollowRejection: p.rejections.mayAwaitRetry(sent.producer),
		Transaction:        join,
		From:               p.call.From,
		Admin:              p.call.Tenant.Admin,
		Trace:              p.call.startProduceTrace(leader.partition, b),
		Done: func(a replica.AppendResult) {
			p.counters.Release(inflight.Records, 1)
			if a.Err != nil && a.Err != rejection {
				p.call.recordFailure(kmsg.Produce, leader.partition.RaftGroup, leader.ref.View().HighWatermark, a.Err)
			}
			if a.Err != nil {
				p.call.pending.BlameTopic(t.ID)
			}
			a.Err = p.rejections.explainGap(sent, a.Err)
			p.rejections.record(sent, a.Err)
			p.recordResult(func() {
				p.setAppendResult(leader.partition, part, a)
				if a.Err == rejection {
					part.ErrorRecords = recordErrors
				}
			})
		},
	}

	// A commit already implies a majority of copies, so only a higher minimum can wait any longer.
	if majority := leader.partition.ReplicationFactor()/2 + 1; minISR > majority {
		p.prepareWaitAfterCommit(appendRequest, len(request.Records))
	}

	leader.ref.Append(appendRequest)
	return nil
}

// prepareWaitAfterCommit handles an append that can wait for a slow follower long after its commit.
// That wait must slow down its own connection without holding memory that other clients need.
func (p *produceState) prepareWaitAfterCommit(r *replica.AppendRequest, recordBytes int) {
	p.call.pending.ShortenPipeline()

	committed := false // the replica actor calls both functions
	r.OnCommitted = func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		committed = true
		p.replicating++
		p.replicatingBytes += recordBytes
		p.releaseCommittedRecordsLocked()
	}

	done := r.Done
	r.Done = func(result replica.AppendResult) {
		if committed {
			p.mu.Lock()
			p.replicating--
			p.mu.Unlock()
		}
		done(result)
	}
}

// releaseCommittedRecordsLocked returns the memory of the waiting records once all appends are
// committed. Until then, any of them can retain the whole request frame.
func (p *produceState) releaseCommittedRecordsLocked() {
	if p.replicatingBytes > 0 && p.replicating == p.remaining {
		p.call.pending.ReleaseRecords(p.replicatingBytes)
		p.replicatingBytes = 0
	}
}

// parseProduceBatch checks that records is a well-formed batch whose codec is allowed in this
// request version.
func parseProduceBatch(records []byte, version int16) (batch.Batch, *protocol.Error) {
	if records == nil {
		return nil, protocol.Errorf(kerr.InvalidRecord, "no records were sent")
	}
	b, err := batch.Check(records)
	if err == nil && version < 7 && b.Codec() == codecZstd {
		err = protocol.Errorf(kerr.UnsupportedCompressionType,
			"zstd requires Produce version 7 or later, got version %d", version)
	}
	return b, err
}

func (p *produceState) setAppendResult(
	partition *metadata.Partition, part *kmsg.ProduceResponseTopicPartition, a replica.AppendResult,
) {
	part.ErrorCode = 0
	part.BaseOffset = a.BaseOffset
	part.LogAppendTime = a.LogAppendTime
	part.LogStartOffset = a.LogStart
	if a.Err != nil {
		setProduceError(part, producerError(a.Err, p.response.Version))
		if a.Err.Kafka == kerr.NotLeaderForPartition {
			p.addRedirectLocked(partition, part)
		}
	}
}

// addRedirectLocked requests a leader hint for a partition, which is nil if it does not exist.
// Clients of versions without hints send a Metadata request, which waits for the election instead.
func (p *produceState) addRedirectLocked(partition *metadata.Partition, part *kmsg.ProduceResponseTopicPartition) {
	if partition != nil && p.response.Version >= 10 {
		p.redirects = append(p.redirects, produceRedirect{partition: partition, response: part})
	}
}

// addLeaderHint adds the current leader and its endpoint to the response (KIP-951).
func (p *produceState) addLeaderHint(partition *metadata.Partition, part *kmsg.ProduceResponseTopicPartition) {
	h := p.call.currentLeader(partition)
	part.CurrentLeader.LeaderID = int32(h.node)
	part.CurrentLeader.LeaderEpoch = h.epoch
	if h.node < 0 {
		return
	}

	for _, b := range p.response.Brokers {
		if b.NodeID == int32(h.node) {
			return
		}
	}

	b := kmsg.NewProduceResponseBroker()
	b.NodeID = int32(h.node)
	b.Host = h.endpoint.Host
	b.Port = h.endpoint.Port
	b.Rack = h.rack
	p.response.Brokers = append(p.response.Brokers, b)
}
