package handler

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	 4  isolation level, last stable offset
//	 5  log start offset
//	 7  fetch sessions (KIP-227)
//	 9  current leader epoch (KIP-320)
//	11  rack, preferred read replica (KIP-392)
//	12  current leader of a partition that moved
//	13  topic ids (KIP-516)
//	15  replica state instead of replica id
//	16  endpoints of current leaders (KIP-951)
//	17  replica directory id
//	18  high watermark of the replica

// fetchState tracks an in-flight Fetch request.
//
// A fetch reads from immutable views of the replicas, so it does not queue behind writes in their
// mailboxes. The first attempt runs on the connection's reader. If it cannot complete, a goroutine
// repeats it whenever a replica publishes a new view or response memory becomes available.
//
// The client chooses the wait time, up to 24 days, so a waiting fetch must not hold memory that
// other requests need. It returns its request memory before the wait. An attempt that must wait for
// MinBytes discards its records and returns its response memory, at the cost of reading them again.
// fetchWaiters limits the memory that remains.
type fetchState struct {
	call        *Call
	request     *kmsg.FetchRequest
	session     *fetchSession
	epoch       int32         // session epoch; differs from session.epoch once the fetch is superseded
	cancel      *cancelSignal // fired when the fetch is superseded or evicted
	partitions  int           // number of partitions to read
	bytes       int64         // estimated memory usage while waiting
	incremental bool
	isProbe     bool // the request only monitors or browses; see clusterinfo.DiagnosisTag
	sessions    *fetchSessions
	// memoryAvailable is set if no response memory could be reserved. It is closed when the
	// reservation should be retried.
	memoryAvailable <-chan struct{}
	evicted         atomic.Bool // set by fetchWaiters to end the wait and free memory
	// missingBytes is the amount by which the last read fell short of MinBytes, or 0 before the first read.
	// A retry rereads all records, so it is skipped until that amount may have been written.
	missingBytes int64

	deadline  time.Time       // end of MaxWaitMillis
	redirects []fetchRedirect // of the final response
}

// minFetchHintVersion is the first version that receives leader hints, as in Kafka. Version 12 can
// name a leader but not its endpoint, and a kafka-python consumer stops if it is directed to a node
// that its metadata does not list.
const minFetchHintVersion = 16

// fetchRedirect is a rejected partition whose response needs a leader hint.
type fetchRedirect struct {
	partition    *metadata.Partition
	topic, index int // position in the response
}

// fetch handles a Fetch request. It responds immediately if MinBytes are available, an error ends
// the wait or MaxWaitMillis is not positive. Otherwise it waits on a new goroutine.
func (s *fetchSessions) fetch(c *Call) {
	f := &fetchState{call: c, request: c.Body.(*kmsg.FetchRequest), sessions: s}
	_, f.isProbe = clusterinfo.FindDiagnosisTag(&f.request.UnknownTags)
	f.deadline = c.Cluster.Runtime().Now().Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)
	if err := f.openSession(); err != nil {
		if f.session != nil {
			f.session.release()
		}
		f.reject(err)
		return
	}

	s.counters.Acquire(inflight.Fetches, 1)
	if response := f.tryComplete(f.request.MaxWaitMillis <= 0); response != nil {
		f.finish(response)
		return
	}

	f.releaseRequestMemory()
	s.waiters.register(f)
	c.Go(f.wait)
}

// releaseRequestMemory frees the request's memory before a wait whose duration the client controls.
// The session retains the partition list, and fetchWaiters accounts for the remainder.
func (f *fetchState) releaseRequestMemory() {
	r := f.request
	r.Topics = nil
	r.ForgottenTopics = nil
	r.ClusterID = nil
	r.UnknownTags = kmsg.Tags{}
	r.ReplicaState.UnknownTags = kmsg.Tags{}
	f.call.pending.ShrinkRequest(0)
}

// openSession resumes or creates the fetch session. A sessionless fetch uses an uncached session
// with ID 0.
func (f *fetchState) openSession() *protocol.Error {
	r := f.request
	// Epoch 0 requests a new session, and epoch -1 a fetch without a session.
	f.incremental = r.Version >= 7 && r.SessionEpoch != 0 && r.SessionEpoch != -1
	if f.incremental {
		return f.resumeSession()
	}

	// A full fetch closes the session that it names (KIP-227). Without the check of the creator,
	// any principal could close the sessions of other consumers.
	if r.SessionID != 0 && f.sessions.isCreatedBy(r.SessionID, f.call.Principal()) {
		f.sessions.close(r.SessionID)
	}

	f.session = newFetchSession()
	f.session.creator = f.call.Principal()
	if n := countFetchPartitions(r); n > f.sessions.maxPartitionsPerFetch() {
		return protocol.Errorf(kerr.InvalidRequest,
			"fetch of %d partitions exceeds the memory-based limit of %d partitions",
			n, f.sessions.maxPartitionsPerFetch())
	}

	f.session.update(r)
	if r.Version >= 7 && r.SessionEpoch == 0 {
		f.sessions.removeOnDisconnect(f.call)
		f.session.tenant = f.call.Tenant
		f.sessions.tryInsert(f.session, f.call.Connection.Closed)
	}
	f.captureSessionState()
	return nil
}

// captureSessionState copies the session's epoch, cancel signal and size into f. If the session is
// shared, the caller must hold f.session.mu.
func (f *fetchState) captureSessionState() {
	f.epoch = f.session.epoch
	f.cancel = f.session.cancel
	f.partitions = len(f.session.partitions)
	stringBytes := int64(len(f.request.Rack) + len(f.call.ClientID))
	f.bytes = int64(f.partitions)*watchBytes + f.session.bytes + stringBytes
}

// countFetchPartitions returns the number of partitions listed in r.
func countFetchPartitions(r *kmsg.FetchRequest) (n int) {
	for _, t := range r.Topics {
		n += len(t.Partitions)
	}
	return n
}

// resumeSession applies an incremental fetch to its session. If the session would exceed the memory
// limit, it is deleted and the client must create a new one.
func (f *fetchState) resumeSession() (err *protocol.Error) {
	r := f.request
	if !f.sessions.isCreatedBy(r.SessionID, f.call.Principal()) {
		return errNoSession(r.SessionID)
	}

	f.sessions.removeOnDisconnect(f.call)
	f.session, err = f.sessions.find(r.SessionID, f.call.Connection.Closed)
	if err != nil {
		return err
	}

	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	if err := f.session.advanceEpoch(r.SessionEpoch); err != nil {
		return err
	}

	before := f.session.bytes
	reserved := f.session.maxGrowthBytes(r)
	fits := f.sessions.resizeReservation(f.session, reserved)
	if !fits {
		return errNoSession(r.SessionID)
	}
	f.session.update(r)

	// Release the memory of removed and duplicate partitions.
	growth := f.session.bytes - before
	f.sessions.resizeReservation(f.session, growth-reserved)
	f.captureSessionState()
	return nil
}

func (f *fetchState) reject(err *protocol.Error) {
	r := f.newResponse()
	if f.request.Version < 7 { // These versions have no top-level error code.
		f.call.CloseConnection(err)
		return
	}

	r.ErrorCode = err.Kafka.Code
	f.call.Respond(r)
}

// finish sends the response once the rejected partitions have their new leaders.
func (f *fetchState) finish(r *protocol.FetchResponse) {
	if len(f.redirects) == 0 {
		f.respond(r)
		return
	}

	limit := f.deadline.Sub(f.call.Cluster.Runtime().Now())
	if f.evicted.Load() {
		limit = 0
	}
	raftGroups := func(yield func(storage.RaftGroupID) bool) {
		for _, redirect := range f.redirects {
			if !yield(redirect.partition.RaftGroup) {
				return
			}
		}
	}

	f.call.afterElections(raftGroups, limit, func() {
		for _, redirect := range f.redirects {
			f.addLeaderHint(redirect, r)
		}
		f.respond(r)
	})
}

// respond releases the fetch's resources and sends the response.
func (f *fetchState) respond(r *protocol.FetchResponse) {
	f.sessions.waiters.unregister(f)
	f.session.release()
	f.sessions.counters.Release(inflight.Fetches, 1)
	f.call.Respond(r)
}

// fetchResult accumulates the result of one pass over a fetch's partitions.
type fetchResult struct {
	response       *protocol.FetchResponse
	topics         map[fetchKey]int // index in response.Topics, by topic
	blocks         bufpool.Arena    // buffers that hold the records
	maxBytes       int              // maximum record bytes in the response
	bytes          int
	truncatedBytes int // capacity left unused because the next batch did not fit
	// respondNow is set if a partition has a diverging epoch, a preferred read replica or an error
	// that must be returned without waiting.
	respondNow bool
	loading    bool               // a partition is waiting for the object store or a repair
	spans      []tracing.Span     // one per partition that returns traced batches
	served     []*cachedPartition // partitions that returned records; read last by the next fetch
}

// tryComplete returns the response, or nil if the fetch should keep waiting. It skips the read if
// MinBytes cannot have been reached. expired means that the wait time is over. A fetch without
// partitions, which clients use to close a session, never waits.
func (f *fetchState) tryComplete(expired bool) *protocol.FetchResponse {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	expired = expired || f.partitions == 0
	image := f.call.Cluster.Image()

	if f.session.epoch != f.epoch {
		return f.supersededResponseLocked()
	}

	if f.incremental {
		f.session.activateChanged(f.idleConditions(image), f.sessions.now())
	}
	if !expired && f.canSkipRead(image) {
		f.memoryAvailable = nil // A closed channel from an earlier attempt would cause a busy loop.
		return nil
	}
	return f.readPartitions(image, expired)
}

// readPartitions reserves response memory and reads the active partitions. It returns nil if the fetch
// must wait for memory or more records. The caller must hold f.session.mu.
func (f *fetchState) readPartitions(image *metadata.Image, expired bool) *protocol.FetchResponse {
	begin := f.call.traceTimestamp()
	var maxBytes int
	if f.call.isOverFetchQuota() {
		expired = true // Return the throttle time immediately, without records.
	} else {
		maxBytes, f.memoryAvailable = f.call.pending.ReserveResponse(
			f.call.maxFetchBytes(f.request.MaxBytes))
		if maxBytes == 0 && !expired {
			return nil
		}
	}

	result := &fetchResult{
		response: f.newResponse(),
		topics:   make(map[fetchKey]int),
		maxBytes: maxBytes,
		blocks:   bufpool.Arena{InFlight: f.call.Cluster.InFlight()},
	}
	result.response.SessionID = f.session.id
	parts := f.readActive(image, result, expired)
	f.call.pending.SetResponseSize(result.bytes)

	if !expired && !result.respondNow && !result.hasMinBytes(int(f.request.MinBytes)) {
		f.call.pending.SetResponseSize(0)
		result.blocks.Release()
		f.missingBytes = int64(result.missingBytes(int(f.request.MinBytes)))
		if result.loading {
			f.missingBytes = 0 // The records can become readable without any write.
		}
		return nil
	}

	// Only now is it certain that this attempt becomes the response. addToResponse marks the
	// offsets as sent, so calling it for a discarded attempt would hide their changes from the
	// client.
	for _, p := range parts {
		f.addToResponse(result, p)
		f.countPartition(&p)
		if n := p.records.Len(); n > 0 {
			p.ref.AddFetchedBytes(n)
		}
		if p.deleted > 0 && !f.isProbe {
			p.ref.CountFetchOfDeleted(f.call.Cluster.Runtime().Now(), p.deleted)
		}
	}
	for _, h := range result.spans {
		tracer := f.call.pending.Tracer()
		if tracer != nil && tracer.AdmitDelivery(f.call.traceSource(h.Location.Topic)) {
			h.Begin = begin
			f.call.pending.TraceDelivery(h)
		}
	}
	for _, cached := range result.served {
		f.session.active.MoveToBack(cached.element)
	}

	result.blocks.AttachToResponse(result.response, result.bytes)
	return result.response
}

// readActive reads the active partitions and returns the results that belong in the response. An incremental
// fetch omits unchanged partitions, and marks those at the end of their log as idle.
func (f *fetchState) readActive(
	image *metadata.Image, result *fetchResult, expired bool,
) (parts []partitionFetchResult) {
	if !f.incremental {
		parts = make([]partitionFetchResult, 0, f.partitions)
	}

	for next := f.session.active.Front(); next != nil; {
		cached := next.Value.(*cachedPartition)

		// setIdle removes this partition from the list, so its successor must be found first.
		next = next.Next()
		p := f.readPartition(image, cached, result, expired)
		switch {
		case !f.incremental || p.isChanged():
			parts = append(parts, p)
		case p.atEnd && cached.watched == p.ref:
			f.session.setIdle(cached)
			f.countPartition(&p) // A waiting consumer remains a reader, because idle partitions are rechecked.
		case p.atEnd:
			// The replica may have changed since the read, so the partition remains active until the next read.
			f.session.watch(cached, p.ref)
		}
	}
	return parts
}

// hasMinBytes reports whether the result satisfies the request's MinBytes. Only whole batches are
// returned, so a partition with more data than its size limit counts as having reached that limit.
func (r *fetchResult) hasMinBytes(minBytes int) bool {
	if r.loading {
		minBytes = max(minBytes, 1) // A client that does not wait for new records still expects the existing records.
	}
	minBytes = min(minBytes, r.maxBytes)
	reachedWithTruncation := r.bytes > 0 && r.bytes+r.truncatedBytes >= minBytes
	return r.bytes >= minBytes || reachedWithTruncation
}

// missingBytes returns the additional bytes needed to satisfy minBytes. The result is at least 1.
func (r *fetchResult) missingBytes(minBytes int) int {
	return max(min(minBytes, r.maxBytes)-r.bytes-r.truncatedBytes, 1)
}

// supersededResponse locks the session and returns the error response for a fetch that the client
// has abandoned.
func (f *fetchState) supersededResponse() *protocol.FetchResponse {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	return f.supersededResponseLocked()
}

// supersededResponseLocked returns INVALID_FETCH_SESSION_EPOCH for a fetch whose session has
// received a newer request. The caller must hold f.session.mu.
func (f *fetchState) supersededResponseLocked() *protocol.FetchResponse {
	r := f.newResponse()
	r.ErrorCode = errSessionEpoch(f.session.epoch, f.epoch).Kafka.Code
	return r
}

// newResponse returns an empty response of the request's version.
func (f *fetchState) newResponse() *protocol.FetchResponse {
	return &protocol.FetchResponse{FetchResponse: f.request.ResponseKind().(*kmsg.FetchResponse)}
}

// partitionFetchResult is the result of reading one partition.
type partitionFetchResult struct {
	cached   *cachedPartition
	response kmsg.FetchResponseTopicPartition
	records  protocol.RecordChunks
	topic    *metadata.Topic     // nil unless the client may read it and the node has the replica
	rejected *metadata.Partition // set if the response needs a leader hint
	ref      *replica.Ref        // replica that served the read
	atEnd    bool                // the response had capacity, and the fetch offset is the end of the readable records
	deleted  int64               // offsets from the fetch offset to the log start
}

// isChanged reports whether the result tells the session's client anything new.
func (p *partitionFetchResult) isChanged() bool {
	cached := p.cached
	response := &p.response
	needsAction := response.ErrorCode != 0 || response.PreferredReadReplica >= 0 || response.DivergingEpoch.Epoch >= 0
	offsetsChanged := cached.hw != response.HighWatermark ||
		cached.logStart != response.LogStartOffset ||
		cached.lso != response.LastStableOffset
	return !cached.offsetsSent || len(p.records) > 0 || needsAction || offsetsChanged
}

// readPartition authorizes and reads one partition, up to the response's remaining capacity.
func (f *fetchState) readPartition(
	image *metadata.Image, cached *cachedPartition, result *fetchResult, expired bool,
) partitionFetchResult {
	p := partitionFetchResult{cached: cached, response: kmsg.NewFetchResponseTopicPartition()}
	out := &p.response
	out.Partition = cached.key.partition
	out.PreferredReadReplica = -1
	out.HighWatermark = -1
	out.LastStableOffset = -1
	out.LogStartOffset = -1

	local, err := f.lookupReplica(image, cached)
	p.topic = local.topic
	cached.progress = logProgress{}
	if local.ref == nil {
		f.session.watch(cached, nil) // Do not retain a removed replica.
	}
	if err != nil {
		// A replica delays its redirect like an empty result. Otherwise a client would loop without
		// backoff between two nodes that name each other.
		out.PreferredReadReplica = int32(f.redirectAfterError(local, err))
		out.ErrorCode = err.Kafka.Code
		replicaRedirects := out.PreferredReadReplica >= 0 && local.view != nil
		if !replicaRedirects && endsFetchWait(out.ErrorCode) {
			result.respondNow = true
		}

		isLeadershipError := err.Kafka == kerr.NotLeaderForPartition || err.Kafka == kerr.FencedLeaderEpoch
		if isLeadershipError && f.request.Version >= minFetchHintVersion {
			p.rejected = local.partition
		}
		return p
	}

	cached.progress = progressOf(local.view)
	out.HighWatermark = local.view.HighWatermark
	out.LastStableOffset = local.view.LastStable
	out.LogStartOffset = local.view.LogStart

	if near, ok := f.preferredReadReplica(image, local); ok {
		result.respondNow = true
		out.PreferredReadReplica = int32(near)
		return p
	}

	aboveHighWatermark := cached.request.FetchOffset > local.view.HighWatermark
	if local.view.Role != replica.Leader && aboveHighWatermark && !expired {
		return p // This follower lags the high watermark that the consumer saw on the leader. Wait for it.
	}

	p.ref = local.ref
	if aboveHighWatermark && cached.request.FetchOffset <= local.view.LogEnd() {
		return p // Another replica learned of the commit first (see LogEnd).
	}

	offset := local.readOffset(cached.request.FetchOffset)
	p.atEnd = result.bytes < result.maxBytes && offset == f.readableEnd(local.view)
	p.records = f.readRecords(local.view, cached, offset, out, result)
	p.deleted = deletedOffsets(out, offset)
	result.addFetchSpan(local.view, local.partition, offset, p.records)

	// Without a record to return, only an empty batch can move a consumer out of a lost log. Kafka
	// Streams, for one, restores a store until its position reaches the end offset. The batch does
	// not count toward MinBytes, so a client that ignores it still waits between its fetches.
	isInLostLog := cached.request.FetchOffset < offset
	if isInLostLog && p.atEnd && out.ErrorCode == 0 && f.request.Version >= minGapVersion {
		p.records = protocol.RecordChunks{batch.Empty(offset-1, offset, local.view.Epoch)}
	}
	return p
}

// deletedOffsets returns the number of deleted offsets that made a fetch from offset fail, or 0.
func deletedOffsets(out *kmsg.FetchResponseTopicPartition, offset int64) int64 {
	if out.ErrorCode != kerr.OffsetOutOfRange.Code || offset < 0 {
		return 0
	}
	return max(out.LogStartOffset-offset, 0)
}

// readOffset returns the offset from which a fetch reads. In a recreated partition, a position in the
// lost log continues at the log start. OFFSET_OUT_OF_RANGE would make a consumer fail, or reset to the
// end and skip the new records. That error applies again once any of those records is deleted.
func (l localPartition) readOffset(fetchOffset int64) int64 {
	hasAllNewRecords := l.view.LogStart <= l.partition.FirstOffset
	if hasAllNewRecords && fetchOffset >= 0 {
		return max(fetchOffset, l.view.LogStart)
	}
	return fetchOffset
}

// readableEnd returns the offset below which the request's isolation level permits reads.
func (f *fetchState) readableEnd(v *replica.View) int64 {
	if f.request.IsolationLevel == isolationReadCommitted {
		return v.LastStable
	}
	return v.HighWatermark
}

// readRecords returns a partition's batches, and sets any error or aborted transactions in out. The
// first batch of a response may exceed the size limits.
func (f *fetchState) readRecords(
	v *replica.View, cached *cachedPartition, offset int64, out *kmsg.FetchResponseTopicPartition, result *fetchResult,
) protocol.RecordChunks {
	upto := f.readableEnd(v)
	if f.request.IsolationLevel == isolationReadCommitted {
		out.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}

	maxBytes := min(int(cached.request.PartitionMaxBytes), result.maxBytes-result.bytes)
	limitReached := maxBytes <= 0 && result.bytes > 0
	if result.maxBytes == 0 || limitReached {
		return nil
	}
	diverged := checkDivergingEpoch(v, cached.request, out)
	if diverged {
		result.respondNow = true
		return nil
	}

	// Without MinOne, a consumer could never pass a batch that is larger than its limits.
	chunks, aborted, err := f.readChunks(v, offset, logreader.Limits{
		MaxBytes: maxBytes, MinOne: result.bytes == 0, Upto: upto, Blocks: &result.blocks,
	})
	if logreader.IsPending(err) {
		result.loading = true
		return nil // The replica wakes the fetch when the records are loaded.
	}
	if err != nil {
		out.ErrorCode = protocol.Code(err)
		result.respondNow = result.respondNow || endsFetchWait(out.ErrorCode)
		f.call.recordFailure(kmsg.Fetch, v.RaftGroup, cached.request.FetchOffset, err)
		return nil
	}

	for _, a := range aborted {
		out.AbortedTransactions = append(out.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}

	records := make(protocol.RecordChunks, len(chunks))
	for i, c := range chunks {
		records[i] = c
	}

	n := records.Len()
	if n > 0 {
		result.bytes += n
		result.served = append(result.served, cached)
	}
	belowMinBytes := result.bytes < int(f.request.MinBytes)
	if n < maxBytes && belowMinBytes && nextOffset(offset, chunks) < upto {
		result.truncatedBytes += maxBytes - n
	}
	return records
}

// nextOffset returns the offset after the last batch in chunks, or from if chunks is empty.
func nextOffset(from int64, chunks []logreader.Chunk) int64 {
	if len(chunks) == 0 {
		return from
	}
	return logreader.ForEachBatch(chunks[len(chunks)-1:], func(batch.Batch) {})
}

// isolationReadCommitted is the wire value of the read_committed isolation level.
const isolationReadCommitted = 1

// minGapVersion is the first Fetch version that receives an empty batch for a gap at the log end.
// kafka-go, which uses version 10, rewinds to offset 1 after a response that has only such a batch.
// Earlier versions instead wait before the gap until a record follows it.
const minGapVersion = 11

// readChunks reads from v at the request's isolation level. For read_committed, it also returns the
// aborted transactions that the client must skip.
func (f *fetchState) readChunks(
	v *replica.View, offset int64, limits logreader.Limits,
) ([]logreader.Chunk, []partition.Aborted, error) {
	chunks, aborted, err := v.ReadForConsumer(offset, limits, f.request.IsolationLevel == isolationReadCommitted)
	if f.request.Version < minGapVersion && logreader.IsGap(chunks) {
		return nil, nil, nil
	}
	return chunks, aborted, err
}

// addToResponse appends a partition result to the response.
func (f *fetchState) addToResponse(result *fetchResult, p partitionFetchResult) {
	p.cached.offsetsSent = p.response.ErrorCode == 0
	p.cached.hw = p.response.HighWatermark
	p.cached.logStart = p.response.LogStartOffset
	p.cached.lso = p.response.LastStableOffset

	key := fetchKey{topic: p.cached.key.topic, id: p.cached.key.id}
	index, ok := result.topics[key]
	if !ok {
		t := kmsg.NewFetchResponseTopic()
		t.Topic = key.topic
		t.TopicID = key.id
		index = result.response.AddTopic(t)
		result.topics[key] = index
	}
	if p.rejected != nil {
		position := len(result.response.Topics[index].Partitions)
		f.redirects = append(f.redirects, fetchRedirect{partition: p.rejected, topic: index, index: position})
	}
	result.response.AddPartition(index, p.response, p.records)
}

// addLeaderHint adds the current leader to a leadership error, and the leader's endpoint to the
// response (KIP-951).
func (f *fetchState) addLeaderHint(redirect fetchRedirect, r *protocol.FetchResponse) {
	h := f.call.currentLeader(redirect.partition)
	out := &r.Topics[redirect.topic].Partitions[redirect.index]
	out.CurrentLeader.LeaderID = int32(h.node)
	out.CurrentLeader.LeaderEpoch = h.epoch
	if h.node < 0 {
		return
	}

	for _, b := range r.Brokers {
		if b.NodeID == int32(h.node) {
			return
		}
	}

	b := kmsg.NewFetchResponseBroker()
	b.NodeID = int32(h.node)
	b.Host = h.endpoint.Host
	b.Port = h.endpoint.Port
	b.Rack = h.rack
	r.Brokers = append(r.Brokers, b)
}
