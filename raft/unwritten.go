package raft

import "go.etcd.io/raft/v3/raftpb"

// etcd/raft commits an entry when any majority has synced it, but applies it only after the local
// store has reported it as stable. Every pause of the leader's disk would thus delay its clients,
// although its followers are a majority (ADR 40).
//
// A leader therefore exposes a write that is committed before it is durable: the entries enter the
// log, and etcd/raft learns that they are stable. All other responses still wait for the write,
// including the leader's own acknowledgement, so that every quorum counts only durable copies. A
// committed entry is never truncated, so a loss of leadership needs no special handling.

// Unwritten holds the entries of exposed writes.
type Unwritten interface {
	// Hold makes the next entries of the log readable through Config.Entries, and reports whether
	// it had the memory to do so. entries is empty for a write that has only a checkpoint.
	Hold(entries []*raftpb.Entry) bool
	// Release reports that the store has the entries of the oldest Hold.
	Release(entries []*raftpb.Entry)
}

// exposeCommittedWrites exposes the writes in flight that the followers have committed. Ready must
// have submitted the entire log.
func (r *Replica) exposeCommittedWrites() error {
	// A candidate's writes are durable before it requests votes, so a leader's writes in flight
	// only extend its log.
	for r.role == Leader && r.unwritten != nil && r.exposed < len(r.inflight) {
		w := &r.inflight[r.exposed]
		commit := r.commit()
		hasUncommitted := len(w.entries) > 0 && w.entries[len(w.entries)-1].GetIndex() > commit
		if commit <= r.log.last.Index || hasUncommitted {
			return nil
		}
		if held := r.unwritten.Hold(w.entries); !held {
			return nil
		}

		r.exposed++
		r.log.onAppended(w.entries)
		if err := r.deliverResponses(w.takeStableNotices()); err != nil {
			return err
		}
	}
	return nil
}

// takeStableNotices removes and returns the responses that report entries as stable to etcd/raft.
func (w *pendingWrite) takeStableNotices() (notices []*raftpb.Message) {
	var others []*raftpb.Message
	for _, m := range w.responses {
		if m.GetType() == raftpb.MsgStorageAppendResp {
			notices = append(notices, m)
		} else {
			others = append(others, m)
		}
	}

	w.responses = others
	return notices
}

// lastWritten returns the last index of the log without the exposed writes.
func (r *Replica) lastWritten() uint64 {
	for i := range r.exposed {
		if entries := r.inflight[i].entries; len(entries) > 0 {
			return entries[0].GetIndex() - 1
		}
	}
	return r.log.last.Index
}
