package replicamgr

import (
	"errors"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// memoryFile is a File whose writes fail while err is set.
type memoryFile struct {
	data []byte
	err  error
}

func (f *memoryFile) Read() ([]byte, error) { return f.data, nil }

func (f *memoryFile) Write(data []byte) error {
	if f.err == nil {
		f.data = data
	}
	return f.err
}

// damageFileV1 lists entries 12 to 14 of repairReplica.
const damageFileV1 = `{"Replicas":[{"RaftGroup":256,"Replica":7,"Entries":[{"First":12,"Last":14}]}]}`

// startWithDamageFile returns a node that has loaded a damage file, and has not run a round.
func startWithDamageFile(t *testing.T, voters int, content string) *repairNode {
	n := newRepairNode(t, voters, lastIndex)
	n.mgr.DamageFile = &memoryFile{data: []byte(content)}
	n.mgr.loadDamage()
	return n
}

func (n *repairNode) runRound() (done bool) {
	return n.mgr.newRepairTask(n.mgr.repairs.jobs[repairReplica]).runRound()
}

func (n *repairNode) requireFaults(t *testing.T, want ...entryRange) {
	t.Helper()
	var got []entryRange
	for _, f := range n.mgr.repairs.faultsOf(repairReplica) {
		got = append(got, f.entries())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got faults %v, want %v", got, want)
	}
}

func TestDamageFileIsSavedAfterFailureAndDeletedAfterRepair(t *testing.T) {
	n, file := newRepairNode(t, 3, lastIndex), &memoryFile{err: errors.New("no space left on device")}
	n.mgr.DamageFile = file
	w := damageWriter{mgr: n.mgr}
	originals, _ := n.disk.Entries(repairReplica, 12, 15, 1<<20)
	n.disk.CorruptRange(repairReplica, 12, 14)
	_, _ = n.mgr.Store().Entries(repairReplica, 12, 15, 1<<20)

	w.save(n.mgr.repairs.record())
	file.err = nil
	w.save(n.mgr.repairs.record())
	if string(file.data) != damageFileV1 {
		t.Errorf("got file %s, want %s", file.data, damageFileV1)
	}

	if _, err := n.disk.Repair(repairReplica, originals); err != nil {
		t.Fatal(err)
	}
	for !n.runRound() {
	}
	if w.save(n.mgr.repairs.record()); file.data != nil {
		t.Errorf("got file %s after the repair, want none", file.data)
	}
}

func TestDamageFileIsReportedUntilVerified(t *testing.T) {
	for name, stillDamaged := range map[string]bool{"damaged": true, "repaired by another build": false} {
		n := startWithDamageFile(t, 3, damageFileV1)
		if stillDamaged {
			n.disk.CorruptEntry(repairReplica, 13)
		}
		if len(n.mgr.CorruptLogs()) != 1 || len(n.mgr.PendingRepairs()) != 1 {
			t.Errorf("%s: got %v and %v before the verification", name, n.mgr.CorruptLogs(), n.mgr.PendingRepairs())
		}

		n.runRound()

		if got := len(n.mgr.CorruptLogs())+len(n.mgr.PendingRepairs()) == 2; got != stillDamaged {
			t.Errorf("%s: got %v and %v after the verification", name, n.mgr.CorruptLogs(), n.mgr.PendingRepairs())
		}
		if stillDamaged {
			n.requireFaults(t, entryRange{First: 13, Last: 13})
		}
	}
}

func TestDamageFileThatDoesNotMatchTheStore(t *testing.T) {
	for content, wantVerified := range map[string][]storage.ReplicaID{
		`{"Replicas":[{"RaftGroup":256,"Replica":6,"Entries":[{"First":12,"Last":14}]}]}`: nil,
		`{"Replicas":[{"RaftGroup":257,"Replica":7,"Entries":[{"First":12,"Last":14}]}]}`: nil,
		`{"Replicas":[{"Raft`: {repairReplica},
	} {
		mgr := startWithDamageFile(t, 3, content).mgr
		if got := mgr.DamagedAtStart(); !slices.Equal(got, wantVerified) || len(mgr.PendingRepairs()) > 0 {
			t.Errorf("%s: got replicas %v to verify and repairs %v, want %v and none",
				content, got, mgr.PendingRepairs(), wantVerified)
		}
	}
}

func TestDamageOfUnknownScopeIsFoundAgainOnceReplicaRuns(t *testing.T) {
	before := newRepairNode(t, 1, lastIndex)
	before.open(t)
	before.disk.LoseEntry(repairReplica, 12)
	_, _ = before.mgr.Store().Entries(repairReplica, 12, 13, 0)

	n := newRepairNode(t, 1, lastIndex)
	n.mgr.repairs.restore(before.mgr.repairs.record())
	n.open(t)
	n.disk.LoseEntry(repairReplica, 12)
	n.runRound()

	n.requireFaults(t, entryRange{Last: maxIndex})
}

func TestDamageAfterRecoveredEntryIsNotForgotten(t *testing.T) {
	n := newRepairNode(t, 3, lastIndex)
	originals, _ := n.disk.Entries(repairReplica, 12, 13, 0)
	n.disk.CorruptRange(repairReplica, 12, 14)
	_, _ = n.mgr.Store().Entries(repairReplica, 12, 15, 1<<20)
	if _, err := n.disk.Repair(repairReplica, originals); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		if n.runRound() {
			t.Fatal("the repair ended with damaged entries")
		}
	}
	n.requireFaults(t, entryRange{First: 13, Last: 14})
}

func TestDamageBeyondFaultLimitIsNotForgotten(t *testing.T) {
	const firstFiller = 1000
	n, others := newRepairNode(t, 3, lastIndex), []storage.ReplicaID{8, 9}
	table := &n.mgr.repairs
	for i := range uint64(maxFaults) {
		d := &storage.Damage{Replica: repairReplica, First: firstFiller + i, Last: firstFiller + i}
		table.add(repairGroup, repairReplica, &fault{damage: d, ruledOut: others})
	}
	n.disk.CorruptEntry(repairReplica, 12)
	_, _ = n.mgr.Store().Entries(repairReplica, 12, 13, 0)
	if got := n.mgr.PendingRepairs(); !slices.Equal(got[0].RuledOut, others) {
		t.Errorf("got %v while no fault is repairable, want all members ruled out", got)
	}

	table.removeEntries(table.jobs[repairReplica], firstFiller, maxIndex)
	if got := n.mgr.PendingRepairs(); len(got) != 1 || len(got[0].RuledOut) > 0 {
		t.Errorf("got %v after the other repairs, want a repair that any member may supply", got)
	}
	n.runRound()
	n.requireFaults(t, entryRange{First: 12, Last: 12})
}
