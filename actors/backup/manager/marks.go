package manager

import (
	"maps"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/storage"
)

// compactionLease is the time after a backup's last request for which the node postpones
// compaction.
const compactionLease = 5 * time.Minute

// mark is the position of a local partition in a cut.
type mark struct {
	backup.Position
	epoch    int32
	uploaded bool
}

// markTable holds the marks of the latest cut. It is safe for concurrent use, and the zero value is
// ready.
type markTable struct {
	mu       sync.Mutex
	token    string
	lastUsed time.Time
	marks    map[storage.RaftGroupID]mark
}

// add records marks and discards those of any other cut.
func (t *markTable) add(token string, now time.Time, marks map[storage.RaftGroupID]mark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != token || t.marks == nil {
		t.token, t.marks = token, make(map[storage.RaftGroupID]mark)
	}
	t.lastUsed = now
	maps.Copy(t.marks, marks)
}

// get returns a mark and renews the lease.
func (t *markTable) get(token string, now time.Time, group storage.RaftGroupID) (mark, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != token {
		return mark{}, false
	}
	t.lastUsed = now
	k, ok := t.marks[group]
	return k, ok
}

func (t *markTable) setUploaded(token string, group storage.RaftGroupID, uploaded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if k, ok := t.marks[group]; ok && t.token == token {
		k.uploaded = uploaded
		t.marks[group] = k
	}
}

func (t *markTable) release(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == token {
		t.marks = nil
	}
}

func (t *markTable) isPending(now time.Time, group storage.RaftGroupID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, ok := t.marks[group]
	return ok && !k.uploaded && now.Sub(t.lastUsed) < compactionLease
}

// PostponesCompaction reports whether a backup is about to read the partition. This only avoids
// retries: the backup detects a concurrent compaction.
func (m *Manager) PostponesCompaction(group storage.RaftGroupID) bool {
	return m.marks.isPending(m.node.Now(), group)
}
