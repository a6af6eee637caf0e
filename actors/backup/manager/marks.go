package manager

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// compactionLease is the time after a backup's last request or uploaded byte for which the node
	// postpones compaction and reclamation.
	compactionLease        = 5 * time.Minute
	retentionCheckInterval = time.Second
)

// mark is the position of a local partition in a cut.
type mark struct {
	backup.Position
	epoch    int32
	log      *logreader.Log // view at the cut
	retained bool           // the replica has not reclaimed any entry of log; set by markTable.get
	uploaded bool
}

// retainer is a replica that accepts replica.RetainLog.
type retainer interface{ Send(message any) }

// markTable holds the marks of the latest cut. It is safe for concurrent use, and the zero value is
// ready.
//
// The uploads follow the cut, and retention or compaction could remove records in between. The
// table therefore makes each replica retain its entries and postpone compaction until its upload.
// Both end after compactionLease without a request, and a low disk also ends the retention. This is
// safe, because the writer detects lost records and takes a new cut.
type markTable struct {
	mu        sync.Mutex
	token     string
	lastUsed  time.Time
	marks     map[storage.RaftGroupID]mark
	retainers map[storage.RaftGroupID]retainer // replicas that retain their entries for the cut
	// unretained is set once the cut may no longer retain entries.
	unretained bool
}

// begin makes the replicas retain their entries, and discards any other cut. It reports whether the
// cut is new.
func (t *markTable) begin(token string, now time.Time, replicas map[storage.RaftGroupID]retainer) (isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	isNew = t.token != token || t.marks == nil
	if isNew {
		t.stopRetainingLocked()
		t.token = token
		t.marks = make(map[storage.RaftGroupID]mark)
		t.unretained = false
		t.retainers = make(map[storage.RaftGroupID]retainer)
	}

	t.lastUsed = now
	if t.unretained {
		return isNew
	}

	for _, g := range slices.Sorted(maps.Keys(replicas)) {
		t.retainers[g] = replicas[g]
		replicas[g].Send(&replica.RetainLog{On: true})
	}
	return isNew
}

// add records marks, unless the cut was released or superseded.
func (t *markTable) add(token string, marks map[storage.RaftGroupID]mark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == token && t.marks != nil {
		maps.Copy(t.marks, marks)
	}
}

// isActive reports whether the cut is neither released nor abandoned.
func (t *markTable) isActive(token string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.token == token && t.marks != nil && now.Sub(t.lastUsed) < compactionLease
}

func (t *markTable) stopRetaining(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == token {
		t.stopRetainingLocked()
	}
}

func (t *markTable) stopRetainingLocked() {
	for _, g := range slices.Sorted(maps.Keys(t.retainers)) {
		t.retainers[g].Send(&replica.RetainLog{})
	}
	t.retainers = nil
	t.unretained = true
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
	k.retained = t.retainers[group] != nil
	return k, ok
}

// renew extends a cut's lease.
func (t *markTable) renew(token string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == token {
		t.lastUsed = now
	}
}

func (t *markTable) setUploaded(token string, group storage.RaftGroupID, uploaded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if k, ok := t.marks[group]; ok && t.token == token {
		k.uploaded = uploaded
		t.marks[group] = k
		if r := t.retainers[group]; r != nil && uploaded {
			r.Send(&replica.RetainLog{})
			delete(t.retainers, group)
		}
	}
}

func (t *markTable) release(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token == token {
		t.marks = nil
		t.stopRetainingLocked()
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
