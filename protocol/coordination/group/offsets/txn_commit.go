package offsets

import (
	"crypto/sha256"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// VerificationGuard tracks a TxnOffsetCommit request during transaction verification. Unless Joined
// is true, the caller must contact the transaction coordinator first. Otherwise a delayed commit
// for a completed transaction would remain pending forever.
//
// Verification alone is not enough. It runs outside the group coordinator, so the transaction can
// end, and its marker can arrive here, between the transaction coordinator's answer and the write.
// The guard is therefore registered before verification starts. A marker that may end the
// transaction invalidates it, and CommitInTransaction then rejects the request.
type VerificationGuard struct {
	producer    int64
	epoch       int16
	joined      bool
	invalidated bool // a marker may have ended the transaction
}

// Joined reports whether the partition is known to be part of the transaction, and the producer ID
// is known to belong to the request's transactional ID.
func (guard *VerificationGuard) Joined() bool { return guard.joined }

// BeginTxnCommit validates a TxnOffsetCommit request. The caller must pass the guard to
// CommitInTransaction or ReleaseGuard on the same Manager.
func (mgr *Manager) BeginTxnCommit(r *kmsg.TxnOffsetCommitRequest) (*VerificationGuard, *kerr.Error) {
	p := mgr.producers[r.ProducerID]
	switch {
	case r.ProducerID < 0 || r.ProducerEpoch < 0:
		return nil, kerr.InvalidProducerIDMapping
	case r.Group == "" || len(r.Group) > MaxGroupIDBytes:
		return nil, kerr.InvalidGroupID
	case p != nil && r.ProducerEpoch < p.epoch:
		return nil, kerr.InvalidProducerEpoch
	}

	// The previous transaction may still be open here. Verification waits for its completion.
	isOpen := p != nil && p.groups != nil && p.epoch == r.ProducerEpoch
	guard := &VerificationGuard{
		producer: r.ProducerID,
		epoch:    r.ProducerEpoch,
		joined:   isOpen && p.verifiedID == sha256.Sum256([]byte(r.TransactionalID)),
	}

	if mgr.guards == nil {
		mgr.guards = make(map[int64][]*VerificationGuard)
	}
	mgr.guards[guard.producer] = append(mgr.guards[guard.producer], guard)
	return guard, nil
}

// ReleaseGuard unregisters guard. It reports whether the guard belonged to this Manager and was
// still valid.
func (mgr *Manager) ReleaseGuard(guard *VerificationGuard) bool {
	all := mgr.guards[guard.producer]
	at := slices.Index(all, guard)
	if at < 0 {
		return false
	}

	all = slices.Delete(all, at, at+1)
	if len(all) == 0 {
		delete(mgr.guards, guard.producer)
	} else {
		mgr.guards[guard.producer] = all
	}
	return !guard.invalidated
}

// invalidateGuards invalidates the guards of transactions that m may end.
func (mgr *Manager) invalidateGuards(m batch.Marker, version int8) {
	for _, guard := range mgr.guards[m.ProducerID] {
		guard.invalidated = guard.invalidated || m.CanEndTransaction(guard.epoch, version)
	}
}

// CommitInTransaction handles a verified TxnOffsetCommit request whose topic names are resolved.
// The offsets take effect when the transaction commits.
func (mgr *Manager) CommitInTransaction(
	now int64, r *kmsg.TxnOffsetCommitRequest, guard *VerificationGuard, topics TopicLookup, reply coordination.Reply,
) {
	reject := func(err *kerr.Error) { reply(TxnCommitErrorResponse(r, err)) }
	if !slices.Contains(mgr.guards[guard.producer], guard) {
		reject(kerr.NotCoordinator) // another Manager issued the guard
		return
	}
	valid := mgr.ReleaseGuard(guard)
	if !valid {
		reject(invalidatedGuardError(r))
		return
	}

	// Pending offsets are tracked only by producer ID. If a transaction of another epoch is still
	// open here, its marker would also decide the new offsets.
	if p := mgr.producers[guard.producer]; p != nil && p.groups != nil && p.epoch != guard.epoch {
		reject(kerr.ConcurrentTransactions)
		return
	}

	producer := coordination.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch, Transactional: true}
	commit := toOffsetCommitRequest(r)
	mgr.commitOffsets(now, producer, committerOf(commit), commit, topics, func(out kmsg.Response) {
		reply(toTxnCommitResponse(r, out.(*kmsg.OffsetCommitResponse)))
	})

	if p := mgr.producers[r.ProducerID]; p != nil {
		p.verifiedID = sha256.Sum256([]byte(r.TransactionalID))
	}
}

// invalidatedGuardError returns the error for a request whose verification raced with a marker.
// From version 5, the marker may belong to the previous transaction, so the error is retriable; the
// epoch check rejects a stale retry.
func invalidatedGuardError(r *kmsg.TxnOffsetCommitRequest) *kerr.Error {
	if r.Version >= 5 {
		return kerr.ConcurrentTransactions
	}
	return kerr.InvalidTxnState
}

// toOffsetCommitRequest converts r to the equivalent OffsetCommit request.
func toOffsetCommitRequest(r *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	out := kmsg.NewPtrOffsetCommitRequest()
	out.Group = r.Group
	out.Generation = r.Generation
	out.MemberID = r.MemberID
	out.InstanceID = r.InstanceID
	out.Version = 8
	if r.Version >= 6 {
		out.Version = 10
	}

	for _, t := range r.Topics {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic = t.Topic
		topic.TopicID = t.TopicID
		for _, p := range t.Partitions {
			part := kmsg.NewOffsetCommitRequestTopicPartition()
			part.Partition = p.Partition
			part.Offset = p.Offset
			part.LeaderEpoch = p.LeaderEpoch
			part.Metadata = p.Metadata
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// toTxnCommitResponse converts an OffsetCommit response to the response for r.
func toTxnCommitResponse(
	r *kmsg.TxnOffsetCommitRequest, from *kmsg.OffsetCommitResponse,
) *kmsg.TxnOffsetCommitResponse {
	out := r.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, t := range from.Topics {
		topic := kmsg.NewTxnOffsetCommitResponseTopic()
		topic.Topic = t.Topic
		topic.TopicID = t.TopicID
		for _, p := range t.Partitions {
			part := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			part.Partition = p.Partition
			part.ErrorCode = p.ErrorCode
			topic.Partitions = append(topic.Partitions, part)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// TxnCommitErrorResponse returns a response that fails every partition with err.
func TxnCommitErrorResponse(r *kmsg.TxnOffsetCommitRequest, err *kerr.Error) *kmsg.TxnOffsetCommitResponse {
	return toTxnCommitResponse(r, commitErrorResponse(toOffsetCommitRequest(r), err))
}

// validateTxnCommit is the transactional variant of validateCommit. It also accepts commits without
// member information (before KIP-447) and commits during a rebalance. Share groups have no offsets
// and reject all commits.
func validateTxnCommit(g *Group, now int64, r *kmsg.OffsetCommitRequest) *kerr.Error {
	isShareGroup := g != nil && g.membership.Type() == Share
	isAnonymous := r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil
	if isAnonymous && !isShareGroup {
		return nil
	}
	if g == nil {
		return validateCommit(nil, now, coordination.NoProducer, byMember, r)
	}

	// Every TxnOffsetCommit version can carry a member epoch, but older clients do not recognize
	// STALE_MEMBER_EPOCH.
	withEpoch := *r
	withEpoch.Version = MemberEpochCommitVersion
	err := g.membership.ValidateOffsetCommit(now, &withEpoch)
	switch {
	case err == kerr.RebalanceInProgress:
		return nil
	case err == kerr.StaleMemberEpoch && r.Version < MemberEpochCommitVersion:
		return kerr.IllegalGeneration
	}
	return err
}
