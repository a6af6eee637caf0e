package replicamgr

import (
	"errors"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A disk may read in a moment what it cannot read now: a sector that is about to fail, a volume
// whose path changes. A replica that is condemned for that is condemned for good, and on storage
// that several nodes share it may be all of a partition's at once.

// readAgain is after how long what could not be read is read again.
const readAgain = 5 * time.Second

// misread is what the disk could not read once, of a replica.
type misread struct {
	over   chan struct{} // closed when it was read again
	damage error         // why that failed, too, or what else was found meanwhile; final then
}

// misreads are those that are not over, and those that were damage.
type misreads struct {
	mu  sync.Mutex
	all map[storage.ReplicaID]*misread
}

// of returns the misread of a replica, nil if there is none.
func (m *misreads) of(r storage.ReplicaID) *misread {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.all[r]
}

// begin returns the misread of a replica, and whether it is new.
func (m *misreads) begin(r storage.ReplicaID) (_ *misread, fresh bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if known := m.all[r]; known != nil {
		return known, false
	}
	if m.all == nil {
		m.all = make(map[storage.ReplicaID]*misread)
	}
	m.all[r] = &misread{over: make(chan struct{})}
	return m.all[r], true
}

// condemn notes damage that was found elsewhere in a replica while what could not be read of it is
// to be read again: it may stand still, and hear of nothing.
func (m *misreads) condemn(r storage.ReplicaID, damage error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.all[r]; now != nil && now.damage == nil {
		now.damage = damage
	}
}

// end notes what became of a misread: nil if it was no damage.
func (m *misreads) end(r storage.ReplicaID, damage error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.all[r]
	if damage != nil {
		now.damage = damage
	}
	if now.damage == nil {
		delete(m.all, r)
	}
	close(now.over)
}

// readTwice reports whether what the disk could not read of a replica could not be read a moment
// later either. Else again is called in a moment, and the replica hears of it if that fails.
func (hs *Hosting) readTwice(r storage.ReplicaID, again func() error) bool {
	m, fresh := hs.misreads.begin(r)
	if fresh {
		hs.here.StartTask(func() { hs.readAgain(r, again) })
	}
	select {
	case <-m.over:
		return m.damage != nil
	default:
		return false
	}
}

func (hs *Hosting) readAgain(r storage.ReplicaID, again func() error) {
	hs.here.Sleep(readAgain)
	if hs.here.Stopped() {
		return
	}
	err := again()
	if !errors.Is(err, storage.ErrCorrupt) {
		hs.here.Log.Warn("what the disk could not read once is not damaged", "replica", r, "error", err)
		hs.misreads.end(r, nil)
		return
	}
	hs.misreads.end(r, err)
	hs.damaged(r, err)
}

// stalled takes care of a replica that does nothing any more because the disk could not read its
// log: it is opened again if that was once, and quarantined else.
func (hs *Hosting) stalled(s storage.RaftGroupID, r storage.ReplicaID, cause error) {
	hs.here.Log.Warn("a replica waits for the disk, which could not read its log", "shard", s, "replica", r, "error", cause)
	m := hs.misreads.of(r)
	hs.here.StartTask(func() {
		if m != nil && hs.here.Wait(actors.Forever, m.over, hs.here.Stopping) != 0 {
			return
		}
		if m != nil && m.damage != nil {
			replicaHost{hs}.Quarantine(s, r, m.damage)
			return
		}
		hs.errands.add(func() { hs.reopen(s, r) })
	})
}

// reopen stops a replica and has it opened again, by the next look at the image. The reconciling
// goroutine calls it.
func (hs *Hosting) reopen(s storage.RaftGroupID, r storage.ReplicaID) {
	h := hs.replicas.now().byRaftGroup[s]
	if h == nil || h.ref.Replica != r {
		return
	}
	hs.halt(s, h)
	if s == metadata.MetaRaftGroup {
		_ = hs.openMetaAgain() // or the node ends
	}
}

// unhurried is the store for a reader that has time, and wants to know whether there is damage:
// it is not told to come again, but waits for the second reading.
type unhurried struct{ watched }

// UnhurriedStore is Store for those who can wait some seconds for a disk that fails to read. Not
// for actors.
func (hs *Hosting) UnhurriedStore() storage.Store { return unhurried{watched{hs.Disk, hs}} }

// Entries implements storage.Store.
func (u unhurried) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	entries, err := u.watched.Entries(r, lo, hi, maxBytes)
	if u.waited(r, err) {
		return u.watched.Entries(r, lo, hi, maxBytes)
	}
	return entries, err
}

// Checkpoint implements storage.Store.
func (u unhurried) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	c, err := u.watched.Checkpoint(r)
	if u.waited(r, err) {
		return u.watched.Checkpoint(r)
	}
	return c, err
}

// waited waits for the second reading if an error is that of a first one, and reports whether it
// did.
func (u unhurried) waited(r storage.ReplicaID, err error) bool {
	if !errors.Is(err, errPassing) || !errors.Is(err, storage.ErrCorrupt) {
		return false
	}
	m, here := u.hosting.misreads.of(r), u.hosting.here
	return m == nil || here.Wait(actors.Forever, m.over, here.Stopping) == 0
}
