package handler

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Version notes
//
//	1  first stable version; limits in records
//	2  strict record limit (KIP-1206), lock renewal (KIP-1222)

// fetch handles a ShareFetch request. It applies the member's acknowledgements, then acquires more
// records.
func (s *shareSessions) fetch(c *Call) {
	f := &shareFetchState{
		sessions:      s,
		shareAckState: shareAckState{call: c, shares: s.shares},
		request:       c.Body.(*kmsg.ShareFetchRequest),
	}
	if err := f.openSession(); err != nil {
		r := f.request.ResponseKind().(*kmsg.ShareFetchResponse)
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	c.Go(f.run)
}

// shareFetchState tracks an in-flight ShareFetch request.
type shareFetchState struct {
	shareAckState
	sessions   *shareSessions
	request    *kmsg.ShareFetchRequest
	session    *shareSession
	partitions []topicIDPartition
	superseded <-chan struct{}
}

// acquireModeRecordLimit is the ShareAcquireMode that makes MaxRecords a strict limit.
const acquireModeRecordLimit = 1

// openSession validates the request, creates or resumes its share session and updates the session's
// partitions.
func (f *shareFetchState) openSession() (err *protocol.Error) {
	r := f.request
	var added, removed []topicIDPartition
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			added = append(added, topicIDPartition{topic: t.TopicID, partition: p.Partition})
			f.addAcks(added[len(added)-1], p.AcknowledgementBatches)
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			removed = append(removed, topicIDPartition{topic: t.TopicID, partition: p})
		}
	}

	if err := f.validate(r.GroupID, r.MemberID, r.IsRenewAck); err != nil {
		return err
	}

	f.sessions.removeOnDisconnect(f.call)
	switch {
	case r.ShareSessionEpoch != initialShareEpoch:
		f.session, err = f.sessions.resume(f.member, r.ShareSessionEpoch, f.call.Connection.Closed)
	case len(f.acks) > 0:
		err = protocol.Errorf(kerr.InvalidRequest,
			"the first request of a share session must not contain acknowledgements")
	default:
		f.session, err = f.sessions.create(f.call.Tenant, f.member, f.call.Connection.Closed)
	}
	if err == nil {
		f.partitions, f.superseded, err = f.sessions.updatePartitions(f.session, added, removed)
	}
	return err
}

// run applies the acknowledgements, waits for records and responds. A request with acknowledgements
// does not wait for records: it returns those available once the acknowledgements are persisted.
func (f *shareFetchState) run() {
	// The acknowledgements come first, even in a session's last request. Closing the session
	// releases the member's unacknowledged records, which would then be delivered again.
	f.applyAcks()
	if f.request.ShareSessionEpoch == finalShareEpoch {
		f.sessions.closeSession(f.session)
		f.respond(nil)
		return
	}

	f.releaseRequestMemory()
	runtime := f.call.Cluster.Runtime()
	end := runtime.Now().Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)

	// The watches start before the first attempt, so that a record that arrives after it ends the
	// wait.
	changed := make(chan struct{}, 1)
	cancel := f.watchPartitions(func() {
		select {
		case changed <- struct{}{}:
		default: // A signal is already pending.
		}
	})
	defer cancel()

	for expired := len(f.acks) > 0 || f.request.MaxWaitMillis <= 0; ; {
		if f.call.isOverFetchQuota() {
			f.respond(nil)
			return
		}

		got, memoryAvailable := f.acquireRecords()
		if expired || slices.ContainsFunc(got, shareFetchResult.endsWait) {
			f.respond(got)
			return
		}

		switch f.call.awaitRecords(max(end.Sub(runtime.Now()), 0), changed, memoryAvailable, f.superseded) {
		case wakeCanceled:
			f.respond(nil)
			return
		case wakeTimeout:
			expired = true
		}
	}
}

// ackResultBytes is the estimated memory that a partitionAcks retains after it is applied.
const ackResultBytes = 100

// releaseRequestMemory frees the request's memory before a wait whose duration the client controls.
// The session retains the partition list, and only the acknowledgement results are still needed.
func (f *shareFetchState) releaseRequestMemory() {
	f.request.Topics = nil
	f.request.ForgottenTopicsData = nil
	f.request.UnknownTags = kmsg.Tags{}
	for _, ack := range f.acks {
		ack.batches = nil
	}
	f.call.pending.ShrinkRequest(len(f.call.ClientID) + ackResultBytes*len(f.acks))
}

// watchPartitions calls wake whenever a partition of the session may have records available, until
// cancel is called.
func (f *shareFetchState) watchPartitions(wake func()) (cancel func()) {
	var all []func()
	for _, p := range f.partitions {
		if target, _, err := f.resolvePartition(p); err == nil {
			all = append(all, f.sessions.watchIfCurrent(f.superseded, target, f.member.member, wake))
		}
	}

	return func() {
		for _, cancel := range all {
			cancel()
		}
	}
}

// shareFetchResult holds the records acquired from one partition, or an error.
type shareFetchResult struct {
	key topicIDPartition
	sharepartition.FetchResult
}

// endsWait reports whether the result is returned immediately.
func (r shareFetchResult) endsWait() bool { return r.Err == nil || endsFetchWait(r.Err.Kafka.Code) }

// minShareResponseBytes is the smallest response estimate, which leaves room for larger records.
const minShareResponseBytes = 1 << 20

// shareResponseSize estimates the responses of a session. A reservation of the client's byte limit,
// which is 50 MiB by default, would displace the responses of other clients. It is safe for
// concurrent use.
type shareResponseSize struct {
	bytesPerRecord atomic.Int64 // in the latest response with records; 0 before the first
}

// limit returns the bytes to reserve for up to maxRecords records.
func (s *shareResponseSize) limit(maxRecords int32, maxBytes int) int {
	size := s.bytesPerRecord.Load()
	if size == 0 {
		return maxBytes
	}
	return int(min(max(2*size*int64(maxRecords), minShareResponseBytes), int64(maxBytes)))
}

func (s *shareResponseSize) observe(results []shareFetchResult) {
	var bytes, records int64
	for _, got := range results {
		bytes += int64(len(got.Records))
		for _, a := range got.Acquired {
			records += a.Last - a.First + 1
		}
	}
	if records > 0 {
		s.bytesPerRecord.Store(max(bytes/records, 1))
	}
}

// acquireRecords makes one attempt to acquire records from the session's partitions. If no response
// memory is available, it returns a channel that is closed when the caller should retry.
func (f *shareFetchState) acquireRecords() (all []shareFetchResult, memoryAvailable <-chan struct{}) {
	r := f.request
	if r.MaxRecords <= 0 || r.MaxBytes <= 0 {
		return nil, nil
	}

	maxBytes, memoryAvailable := f.call.pending.ReserveResponse(
		f.session.responseSize.limit(r.MaxRecords, f.call.maxFetchBytes(r.MaxBytes)))
	if maxBytes == 0 {
		return nil, memoryAvailable
	}

	begin := f.call.traceTimestamp()
	bytes := 0
	all = acquireFromPartitions(f.call.Cluster.Runtime(), f.partitions, maxBytes, int64(r.MaxRecords),
		f.acquireFromPartition)
	for _, got := range all {
		bytes += len(got.Records)
		for _, s := range got.Traced {
			s.Begin = begin
			f.call.pending.TraceDelivery(s)
		}
	}
	f.call.pending.SetResponseSize(bytes)
	f.session.responseSize.observe(all)
	return all, nil
}

// acquireFromPartitions acquires records from each partition in order until the byte or record
// limit is reached. It returns the results that have records or an error. Leadership confirmations
// run concurrently, so a fetch takes one round trip, or one election timeout if quorums are lost.
func acquireFromPartitions(
	runtime actors.Runtime, partitions []topicIDPartition, bytes int, records int64,
	acquire func(topicIDPartition, *sharepartition.FetchRequest),
) []shareFetchResult {
	var all []*shareFetchResult
	var completions []chan struct{}
	for _, p := range partitions {
		if bytes <= 0 || records <= 0 {
			break
		}

		got := &shareFetchResult{key: p}
		held := make(chan struct{})
		done := make(chan struct{})
		all = append(all, got)
		completions = append(completions, done)
		acquire(p, &sharepartition.FetchRequest{
			MaxBytes: bytes, MaxRecords: records,
			OnAcquired: func(t sharepartition.FetchResult) {
				bytes -= len(t.Records)
				for _, a := range t.Acquired {
					records -= a.Last - a.First + 1
				}
				close(held)
			},
			Done: func(t sharepartition.FetchResult) {
				got.FetchResult = t
				close(done)
			},
		})

		// The next partition needs only the remaining limits, which OnAcquired sets before the
		// leadership is confirmed. If the request ends without OnAcquired, done ends the wait.
		runtime.Wait(actors.Forever, held, done)
	}

	var results []shareFetchResult
	for i, got := range all {
		runtime.Wait(actors.Forever, completions[i])
		if got.Err != nil || len(got.Acquired) > 0 {
			results = append(results, *got)
		}
	}
	return results
}

// acquireFromPartition adds the member and settings to t and sends it to the share partition. The
// caller sets t's limits.
func (f *shareFetchState) acquireFromPartition(p topicIDPartition, t *sharepartition.FetchRequest) {
	target, l, err := f.resolvePartition(p)
	if err != nil {
		t.Done(sharepartition.FetchResult{Err: err})
		return
	}

	t.Member = f.member.member
	t.Settings = f.settings
	t.Aligned = f.request.ShareAcquireMode != acquireModeRecordLimit
	done := t.Done
	row := f.call.pending.TopicTraffic(p.topic)
	t.Done = func(got sharepartition.FetchResult) {
		l.ref.AddFetchedBytes(len(got.Records))
		row.AddFetched(len(got.Records), countRecords(got.Records))
		done(got)
	}
	f.sessions.acquireIfCurrent(f.superseded, target, t)
}

// respond sends the partitions that have records, errors or acknowledgement results. The first
// response of a session lists all partitions.
func (f *shareFetchState) respond(got []shareFetchResult) {
	r := f.request.ResponseKind().(*kmsg.ShareFetchResponse)
	r.AcquisitionLockTimeoutMillis = int32(f.settings.LockMS)

	entries := make(map[topicIDPartition]*kmsg.ShareFetchResponseTopicPartition)
	var order []topicIDPartition
	entryFor := func(target topicIDPartition) *kmsg.ShareFetchResponseTopicPartition {
		if entries[target] == nil {
			p := kmsg.NewShareFetchResponseTopicPartition()
			p.Partition = target.partition
			p.Records = []byte{}
			entries[target] = &p
			order = append(order, target)
		}
		return entries[target]
	}

	for _, ack := range f.acks {
		p := entryFor(ack.key)
		p.AcknowledgeErrorCode = protocol.Code(ack.asError())
		p.AcknowledgeErrorMessage = protocol.Detail(ack.asError())
	}

	for _, s := range got {
		p := entryFor(s.key)
		if s.Err != nil {
			p.ErrorCode = s.Err.Kafka.Code
			p.ErrorMessage = protocol.Detail(s.Err)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = f.addLeaderHint(s.key, s.Err, &r.NodeEndpoints)
			continue
		}
		p.Records = s.Records
		p.AcquiredRecords = mergeAcquiredRanges(f.request, s.Acquired)
	}

	if f.request.ShareSessionEpoch == initialShareEpoch {
		for _, target := range f.partitions {
			entryFor(target)
		}
	}

	topics := make(map[[16]byte]int) // index in r.Topics
	for _, target := range order {
		i, ok := topics[target.topic]
		if !ok {
			i = len(r.Topics)
			topics[target.topic] = i
			t := kmsg.NewShareFetchResponseTopic()
			t.TopicID = target.topic
			r.Topics = append(r.Topics, t)
		}
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, *entries[target])
	}

	f.call.Respond(r)
}

// mergeAcquiredRanges merges adjacent ranges with the same delivery count. As in Kafka, a range stops growing once it
// has BatchSize records, except in record limit mode.
func mergeAcquiredRanges(
	r *kmsg.ShareFetchRequest, acquired []sharedelivery.Batch,
) (merged []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) {
	unlimited := r.BatchSize <= 0 || r.ShareAcquireMode == acquireModeRecordLimit
	for _, a := range acquired {
		if len(merged) > 0 {
			last := &merged[len(merged)-1]
			continues := last.LastOffset+1 == a.First && last.DeliveryCount == a.Count
			hasRoom := unlimited || a.First-last.FirstOffset < int64(r.BatchSize)
			if continues && hasRoom {
				last.LastOffset = a.Last
				continue
			}
		}
		merged = append(merged, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: a.First, LastOffset: a.Last, DeliveryCount: a.Count,
		})
	}
	return merged
}

// resolvePartition checks that the client may read p and that this node leads it, and returns the
// share partition and its replica.
func (s *shareAckState) resolvePartition(p topicIDPartition) (sharepartition.Target, localPartition, *protocol.Error) {
	t, err := s.call.Topic("", p.topic, true, authz.Read)
	if err != nil {
		return sharepartition.Target{}, localPartition{}, err
	}
	l, err := lookupLeaderReplica(s.call.Cluster, t, p.partition, -1)
	if err != nil {
		return sharepartition.Target{}, l, err
	}

	target := sharepartition.Target{Replica: l.ref, Name: t.Name, Tenant: s.call.Tenant}
	target.Group = s.member.group
	target.Topic = p.topic
	target.Partition = p.partition
	return target, l, nil
}
