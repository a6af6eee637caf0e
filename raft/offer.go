package raft

import (
	"bytes"
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// A follower acknowledges a snapshot offer only after it has downloaded the log, which can take
// hours. No timeout could distinguish that from a lost offer. Instead, the empty appends that
// follow an offer carry its ID, and a follower that has neither the snapshot nor a download of it
// reports the offer as missing. The ID keeps a late report from condemning a newer offer. It
// travels in the context field, which etcd/raft does not use for appends and their responses.

// offerIDBytes is the size of an encoded offer ID. It differs from that of hasReadersContext.
const offerIDBytes = 8

// encodeOfferID returns the message context for an offer ID, or nil for 0.
func encodeOfferID(id uint64) []byte {
	if id == 0 {
		return nil
	}
	return binary.BigEndian.AppendUint64(nil, id)
}

func hasOfferID(m *raftpb.Message) bool { return len(m.GetContext()) == offerIDBytes }

// newOffer returns an offer of the latest checkpoint, records it as sent and pins its log.
func (r *Replica) newOffer(s *appendStream) *raftpb.Message {
	snapshot, start := r.log.offer()

	r.streams.lastOfferID++
	s.rewind()
	s.offerID = r.streams.lastOfferID
	s.sent = r.log.snap.Position
	r.setPin(s.to, start.Index+1)

	return &raftpb.Message{
		Type:     raftpb.MsgSnap.Enum(),
		From:     new(uint64(r.id)),
		To:       new(uint64(s.to)),
		Term:     new(r.streams.term),
		Snapshot: snapshot,
	}
}

// handleOfferCheck handles an empty append that follows an offer. It returns false if etcd/raft
// must respond instead, because the append is from another term or the log already has its
// position.
func (r *Replica) handleOfferCheck(m *raftpb.Message) (handled bool) {
	offered := storage.Position{Index: m.GetIndex(), Term: m.GetLogTerm()}
	if m.GetTerm() != r.term() || offered.Index <= r.commit() || r.containsPosition(offered) {
		return false
	}

	isDownloading := r.download.snapshot != nil && r.download.snapshot.GetFrom() == m.GetFrom()
	if isDownloading || len(r.pendingSnapshots) > 0 {
		return true
	}

	r.outbox = append(r.outbox, &raftpb.Message{
		Type:    raftpb.MsgAppResp.Enum(),
		From:    new(uint64(r.id)),
		To:      m.From,
		Term:    m.Term,
		Index:   m.Index,
		Reject:  new(true),
		Context: m.Context,
	})
	return true
}

// onOfferMissing makes a follower's stream send a new offer if m concerns its current one.
func (r *Replica) onOfferMissing(m *raftpb.Message) {
	s := r.streams.find(storage.ReplicaID(m.GetFrom()))
	if s != nil && m.GetTerm() == r.streams.term && bytes.Equal(m.GetContext(), encodeOfferID(s.offerID)) {
		s.rewind()
	}
}

// onAppendAccepted ends a follower's offer if m acknowledges it. etcd/raft must have seen m.
func (r *Replica) onAppendAccepted(m *raftpb.Message) {
	s := r.streams.find(storage.ReplicaID(m.GetFrom()))
	if s == nil || s.offerID == 0 || m.GetTerm() != r.streams.term || m.GetIndex() < s.sent.Index {
		return
	}

	s.offerID = 0
	r.unpin(s.to)

	// If a concurrent trim has moved the log start past the snapshot, etcd/raft remains in
	// StateSnapshot. In any other state, it ignores this report.
	r.ReportSnapshot(s.to, false)
}
