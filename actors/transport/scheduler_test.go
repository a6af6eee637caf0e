package transport

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// sendFunc replaces the outbound actor.
type sendFunc func(RaftMessage)

func (f sendFunc) HandleBatch(messages []any) {
	for _, m := range messages {
		if m, ok := m.(RaftMessage); ok {
			f(m)
		}
	}
}

func (sendFunc) Stopped() {}

// A small append that arrives while a backlog is being sent waits only for the current frames.
func TestSmallAppendOvertakesBulkBacklog(t *testing.T) {
	const groups, perGroup, lowRate = 16, 8, 99
	data := make([]byte, 128<<10)
	window := NewWindow(64 << 20)
	var mailbox []any
	post := func(group storage.RaftGroupID, index uint64, bytes int) {
		m := NewBulkMessage(RaftMessage{RaftGroup: group, Message: &raftpb.Message{
			Index: &index, Entries: []*raftpb.Entry{{Data: data[:bytes]}},
		}})
		window.Charge(&m)
		mailbox = append(mailbox, m)
	}
	for i := range uint64(groups * perGroup) {
		post(storage.RaftGroupID(i/perGroup), i%perGroup, len(data))
	}
	next, sent := map[storage.RaftGroupID]uint64{}, 0
	s := &bulkScheduler{
		awaitConnection: func() {},
		sendToSelf:      func(m any) { mailbox = append(mailbox, m) },
		queue:           BulkQueue{Window: window},
	}
	s.Actor = sendFunc(func(m RaftMessage) {
		if got := m.Message.GetIndex(); got != next[m.RaftGroup] {
			t.Fatalf("Raft group %d: sent index %d, want %d", m.RaftGroup, got, next[m.RaftGroup])
		}
		if ahead := sent * len(data); m.RaftGroup == lowRate && ahead > frameTarget {
			t.Errorf("%d bytes were sent before the small append, want at most %d", ahead, frameTarget)
		}
		if sent == 0 {
			post(lowRate, 0, 16<<10)
		}
		next[m.RaftGroup]++
		sent++
	})
	for len(mailbox) > 0 {
		batch := mailbox
		mailbox = nil
		s.HandleBatch(batch)
	}
	if want := groups*perGroup + 1; sent != want {
		t.Errorf("sent %d messages, want %d", sent, want)
	}
}

func TestWindowReservesSpaceForSmallMessages(t *testing.T) {
	const limit = 16 << 20
	var w Window
	w.init(limit)
	for _, step := range []struct{ size, want int }{{128 << 10, limit}, {16 << 10, limit / windowReserveDivisor}} {
		admitted := 0
		for w.tryAcquire(step.size) {
			admitted += step.size
		}
		if admitted != step.want {
			t.Errorf("admitted %d bytes of %d-byte messages, want %d", admitted, step.size, step.want)
		}
	}
}

// Even a backlog that fits into the quantum of a sparse flow must not precede a new write.
func TestSmallAppendOvertakesSmallBacklogs(t *testing.T) {
	const quiet = 99
	queue := BulkQueue{Window: NewWindow(64 << 20)}
	push := func(m BulkMessage) {
		queue.Window.Charge(&m)
		queue.Push(m)
	}
	for group := range storage.RaftGroupID(20) {
		push(BulkMessage{RaftGroup: group, Bytes: 10 << 10, Backlog: true})
	}

	push(BulkMessage{RaftGroup: quiet, Bytes: 1000})

	if first, _ := queue.Pop(); first.RaftGroup != quiet {
		t.Errorf("Raft group %d is sent first, want %d", first.RaftGroup, quiet)
	}
}
