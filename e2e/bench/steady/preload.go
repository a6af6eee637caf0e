package steady

import (
	"math"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/wal"
)

// Preloading with these limits yields about the packs that a producer of small appends would
// create.
const (
	preloadBytes   = 32 << 10
	preloadEntries = 64
)

// offlineLog is the only replica of a partition while its node is stopped.
type offlineLog struct {
	state   storage.State
	conf    *raftpb.ConfState
	machine *partition.Partition // has applied all entries up to state.Last
}

// preload stops the only node, appends n single-record entries to every partition in its store, and restarts it.
// Producing them would take a round trip per entry, because replicas merge concurrent requests.
func (t *target) preload(n int64, valueBytes int) {
	node := t.nodes()[0]
	node.Stop()

	// After a fatal error, Write fails too.
	store, err := wal.Open(badger.Options{Dir: filepath.Join(node.Data(), "store"), Fatal: func(error) {}})
	t.check(err, "open store")

	logs := t.loadLogs(store)
	step := int64(min(preloadBytes/valueBytes, preloadEntries))
	for ; n > 0; n -= step {
		t.check(t.ctx.Err(), "preload")
		var group []storage.Append
		var cost storage.Cost
		for _, l := range logs {
			a := t.extendLog(l, min(n, step), valueBytes)

			// The last append carries a checkpoint, so that the restart need not replay the
			// preloaded entries.
			if n <= step {
				a.Checkpoint = &storage.Checkpoint{Position: l.state.Last, Conf: l.conf, Machine: l.machine.Snapshot()}
			}

			cost = cost.Plus(a.Cost())
			if !cost.Fits() {
				t.check(store.Write(group), "write entries")
				group = nil
				cost = a.Cost()
			}
			group = append(group, a)
		}
		t.check(store.Write(group), "write entries")
	}

	t.check(store.Close(), "close store")
	node.Start()
	t.awaitNode("restart node", node.Ready)
}

// loadLogs restores each partition from its checkpoint and replays the remaining entries.
func (t *target) loadLogs(store storage.Store) (logs []*offlineLog) {
	states, err := store.Replicas()
	t.check(err, "list replicas")
	for _, s := range states {
		if s.RaftGroup == metadata.MetaRaftGroup {
			continue
		}

		checkpoint, err := store.Checkpoint(s.Replica)
		t.check(err, "read checkpoint")
		l := &offlineLog{state: s, conf: checkpoint.Conf, machine: partition.New(partition.Limits{})}
		t.check(l.machine.Restore(checkpoint.Machine), "restore checkpoint")

		for next := checkpoint.Index + 1; next <= s.Last.Index; {
			entries, err := store.Entries(s.Replica, next, s.Last.Index+1, math.MaxInt32)
			t.check(err, "read entries")
			for _, e := range entries {
				t.check(l.apply(e), "replay entry")
				next++
			}
		}

		l.machine.BecomeLeader(s.Last.Term)
		logs = append(logs, l)
	}
	return logs
}

// extendLog applies n new entries to l and returns the append that persists them.
func (t *target) extendLog(l *offlineLog, n int64, valueBytes int) storage.Append {
	records := batch.Build([]batch.Record{{Timestamp: time.Now().UnixMilli(), Value: newRecord(valueBytes).Value}})
	entries := make([]*raftpb.Entry, n)
	for i := range entries {
		if _, err := l.machine.Stage(records, partition.StageOptions{AppendTime: -1}); err != nil {
			t.Fatalf("stage record: %v", err)
		}

		l.state.Last.Index++
		entries[i] = &raftpb.Entry{
			Index: new(l.state.Last.Index), Term: new(l.state.Last.Term), Data: l.machine.TakeStagedEntries()[0],
		}
		t.check(l.apply(entries[i]), "apply entry")
	}

	l.state.Commit = l.state.Last.Index
	return storage.Append{State: l.state, Entries: entries, Cold: true}
}

func (l *offlineLog) apply(e *raftpb.Entry) error {
	if err := l.machine.Append(e.GetIndex(), e.GetTerm(), raft.Payload(e)); err != nil {
		return err
	}
	_, err := l.machine.Apply(e.GetIndex(), e.GetTerm(), raft.Payload(e))
	return err
}
