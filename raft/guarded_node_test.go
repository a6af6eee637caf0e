package raft

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// etcd/raft reads committed entries to apply them and before it campaigns. It panics if that fails.
func TestUnreadableUnappliedEntryReturnsError(t *testing.T) {
	for name, trigger := range map[string]func(*Replica){
		"apply":    func(*Replica) {},
		"campaign": (*Replica).Campaign,
		"step":     func(r *Replica) { _ = r.step(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum()}) },
		"tick": func(r *Replica) {
			for range 4 * r.limits.ElectionTicks {
				r.Tick()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newSimGroup(t, 1, false)
			m := g.elect()
			for range 4 {
				m.replica.Propose(make([]byte, 64))
				g.processReady(m)
				g.drain()
			}

			g.crash(m)
			g.start(m)
			m.disk.CorruptEntry(m.id, BootstrapPosition.Index+2)

			trigger(m.replica)
			if _, err := m.replica.Ready(); !errors.Is(err, storage.ErrCorrupt) {
				t.Errorf("Ready returned %v, want ErrCorrupt", err)
			}
		})
	}
}
