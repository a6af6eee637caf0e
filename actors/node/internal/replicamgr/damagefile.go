package replicamgr

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage"
)

// The damage file lists the entries that await a repair, so that a node knows of them after a
// restart. It exists only while a replica is damaged. It is outside the store, because a build that
// does not know a field of the node record drops it.
//
// The node reads the listed entries again before it treats them as damaged, so an outdated file is
// harmless.

// DamageFileName is the name of the damage file in the data directory.
const DamageFileName = "damage.json"

// damageSaveInterval is the maximum delay before a change of a replica's damage is saved. The first
// damage of a replica is saved immediately.
const damageSaveInterval = time.Second

// File is a file that is read and replaced as a whole.
type File interface {
	// Read returns the contents, or nil if the file does not exist.
	Read() ([]byte, error)
	// Write replaces the contents atomically and durably. It deletes the file if data is nil.
	Write(data []byte) error
}

// damageRecord is the JSON content of the damage file.
type damageRecord struct {
	Replicas []damagedReplica `json:"Replicas"` // sorted by ID
}

type damagedReplica struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Entries   []entryRange        `json:"Entries"`
}

// record returns the entries that await a repair.
func (t *repairTable) record() (record damageRecord) {
	t.eachJob(func(j *repairJob) {
		d := damagedReplica{RaftGroup: j.raftGroup, Replica: j.replica}
		for _, f := range j.faults {
			d.Entries = append(d.Entries, f.entries())
		}
		d.Entries = append(d.Entries, j.unverified...)
		record.Replicas = append(record.Replicas, d)
	})
	return record
}

// restore creates a job for each replica of a record, whose entries are all unverified.
func (t *repairTable) restore(record damageRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, d := range record.Replicas {
		j := t.jobs[d.Replica]
		if j == nil {
			j = t.addJobLocked(d.RaftGroup, d.Replica)
		}

		j.restored = true
		for _, r := range d.Entries {
			j.addUnverifiedLocked(r)
		}
	}
}

// loadDamage restores the jobs of the damage file, before the node can send a health report.
func (mgr *Manager) loadDamage() {
	var record damageRecord
	data, err := mgr.DamageFile.Read()
	if err == nil && data == nil {
		return
	}
	if err == nil {
		err = json.Unmarshal(data, &record)
	}

	states, _ := loadStates(mgr.Disk) // fails only if the store is closed
	if err != nil {
		mgr.nodeCtx.Log.Warn("failed to read the list of damaged replicas; verifying all replicas",
			"file", DamageFileName, "error", err)
		mgr.damagedAtStart = slices.Sorted(maps.Keys(states))
		return
	}

	// The store may have been replaced, or another build may have deleted a replica.
	record.Replicas = slices.DeleteFunc(record.Replicas, func(d damagedReplica) bool {
		state, isStored := states[d.Replica]
		return !isStored || state.RaftGroup != d.RaftGroup
	})
	mgr.repairs.restore(record)
	mgr.repairs.eachJob(func(j *repairJob) { mgr.damagedAtStart = append(mgr.damagedAtStart, j.replica) })
}

// DamagedAtStart returns the sorted replicas that may have awaited a repair when the node last
// stopped.
func (mgr *Manager) DamagedAtStart() []storage.ReplicaID { return slices.Clone(mgr.damagedAtStart) }

// TrackDamage resumes the repairs of the damage file, and keeps that file current until the node
// stops.
func (mgr *Manager) TrackDamage() {
	node := mgr.nodeCtx
	var restored []*repairJob
	mgr.repairs.eachJob(func(j *repairJob) {
		if j.restored {
			restored = append(restored, j)
		}
	})
	for _, j := range restored {
		node.StartTask(mgr.newRepairTask(j).run)
	}

	w := damageWriter{mgr: mgr, isStale: true}
	for {
		jobAdded := mgr.repairs.jobAdded.Changed()
		isStopping := node.Stopped()
		w.save(mgr.repairs.record())
		if isStopping {
			return
		}

		timeout := actors.Forever
		if w.isStale || len(w.saved.Replicas) > 0 {
			timeout = damageSaveInterval
		}
		node.Wait(timeout, jobAdded, node.Stopping)
	}
}

// damageWriter writes the damage file when its content changes.
type damageWriter struct {
	mgr       *Manager
	saved     damageRecord
	isStale   bool // the file may differ from saved
	hasWarned bool // of the current series of failures
}

func (w *damageWriter) save(record damageRecord) {
	if !w.isStale && reflect.DeepEqual(record, w.saved) {
		return
	}

	var data []byte
	if len(record.Replicas) > 0 {
		data, _ = json.Marshal(record) // cannot fail for integers
	}

	// A full disk must not stop the node (invariant 9).
	err := w.mgr.DamageFile.Write(data)
	if err != nil && !w.hasWarned {
		w.mgr.nodeCtx.Log.Warn("failed to save the list of damaged replicas; retrying",
			"file", DamageFileName, "error", err)
	}
	w.saved, w.isStale, w.hasWarned = record, err != nil, err != nil
}
