package membership

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// The disk of node 3 was copied at version 150. The original has reached version 200.
var (
	originalRecord = recordOf(200, runStart(1, 30, 0))
	copyRecord     = recordOf(160, runStart(1, 30, 0), runStart(2, 31, 150))
)

// newVoter returns node 1 of five voters, which has seen the disk of node 3 only before it was
// copied. The incarnation of node 3 is 7, and that of any other peer is its ID.
func newVoter(t *testing.T) *Manager {
	m, _ := newMember(nil)
	image := m.nodeCtx.Image()
	image.Meta = &metadata.Partition{}
	for n, incarnation := range (incarnations{1: 5, 2: 2, 3: 7, 4: 4, 5: 5}) {
		image.Nodes[n] = &metadata.Node{ID: n, Incarnation: incarnation}
		image.Meta.Replicas = append(image.Meta.Replicas, metadata.Replica{Node: n, Role: metadata.Voter})
	}

	if err := m.updateRecord(func(id *storage.Node) { setHistory(id, 3, originalRecord.History) }); err != nil {
		t.Fatal(err)
	}
	return m
}

// meet checks a peer that has a record of node 3's disk, and reports whether they may exchange
// messages.
func meet(t *testing.T, m *Manager, peer metadata.NodeID, record runRecord) bool {
	t.Helper()
	run := storage.Run{Incarnation: uint64(peer), Number: 1, ID: 100 + uint64(peer)}
	if peer == 3 {
		run = record.Latest
		record.Latest = storage.Run{}
	}

	req := runCheckRequest{Report: runReport{Run: run, InitialVersion: 150}, Known: runRecords{3: record}}
	resp, err := m.checkPeerRun(peer, req)
	if err != nil || resp.RollbackReason != "" {
		t.Fatalf("node %d: got the error %v and the rollback %q, want neither", peer, err, resp.RollbackReason)
	}
	return !resp.Deferred
}

func TestNodeThatMissedBothHistoriesJoinsOnlyOne(t *testing.T) {
	for name, order := range map[string][2]runRecord{
		"original first": {originalRecord, copyRecord},
		"copy first":     {copyRecord, originalRecord},
	} {
		m := newVoter(t)

		first, second := meet(t, m, 2, order[0]), meet(t, m, 4, order[1])

		if !first || second {
			t.Errorf("%s: got accepted=%t and %t, want only the first peer", name, first, second)
		}
	}
}

// Another peer rejects the run that node 1 has accepted, so it never enters the history.
func TestUnusedRunIsNoSecondHistory(t *testing.T) {
	m := newVoter(t)
	meet(t, m, 3, runRecord{Latest: copyRecord.Latest, History: originalRecord.History})

	if !meet(t, m, 2, recordOf(300, runStart(1, 30, 0), runStart(2, 32, 150))) {
		t.Error("node 1 is separated from a peer that has seen the original disk")
	}
}

func TestSeparationLastsUntilDisksAreDeclaredLost(t *testing.T) {
	m := newVoter(t)
	meet(t, m, 2, originalRecord)
	m.verified.Set(2, true)
	meet(t, m, 3, copyRecord)
	meet(t, m, 4, copyRecord)

	if meet(t, m, 4, runRecord{}) {
		t.Error("node 4 was accepted after it had lost its record of the rolled-back disk")
	}
	for _, want := range []string{
		"nodes [1 2] and nodes [3 4]", "nodes [5] is unknown", "recover --lost 3,4,5`", "recover --lost 1,2,5`",
	} {
		if got := m.Divergences(); len(got) != 1 || !strings.Contains(got[0].Detail, want) {
			t.Errorf("got the conditions %+v, want one with %q", got, want)
		}
	}

	m.nodeCtx.Image().RetiredIncarnations = map[metadata.NodeID][]uint64{3: {7}}
	resp, err := m.admitNode(3, joinRequest{Node: metadata.Node{ID: 3, Incarnation: 8}})
	if err != nil || !strings.Contains(resp.RetryReason, "diverged") {
		t.Errorf("new disk while node 4 is a member: got %+v, %v; want it to wait", resp, err)
	}

	m.nodeCtx.Image().RetiredIncarnations[4] = []uint64{4}
	if got := m.Divergences(); len(got) > 0 {
		t.Errorf("got the conditions %+v after both disks were declared lost, want none", got)
	}
}

// An earlier release has compared the logs with node 2's.
func TestRecordedComparisonIsHonored(t *testing.T) {
	for conflict, wantAccepted := range map[string]bool{"": true, "t-0: offsets 1 to 2": false} {
		m := newVoter(t)
		meet(t, m, 4, originalRecord)
		stored := `{"Comparisons":[{"Peer":{"Node":2,"Incarnation":2},"RolledBack":{"Node":3,"Incarnation":7},` +
			`"Conflict":"` + conflict + `"}]}`
		if err := json.Unmarshal([]byte(stored), m.nodeCtx.Identity()); err != nil {
			t.Fatal(err)
		}

		if isReported := len(m.Divergences()) > 0; isReported == wantAccepted {
			t.Errorf("conflict %q: got reported=%t, want the opposite", conflict, isReported)
		}
		if got := meet(t, m, 2, copyRecord); got != wantAccepted {
			t.Errorf("conflict %q: got accepted=%t, want %t", conflict, got, wantAccepted)
		}
		if wantAccepted && meet(t, m, 3, originalRecord) {
			t.Error("the disk without which the cluster has continued was accepted")
		}
	}
}

func TestRecordedDisplacementIsCompleted(t *testing.T) {
	m := newVoter(t)
	id := *m.nodeCtx.Identity()
	id.Displacement = &storage.Displacement{RolledBack: 3, Losses: []string{"t-0: offsets 1 to 2"}}

	err := DisplaceStore(m.nodeCtx, id, func(cause error, initial storage.Node) (string, error) {
		if !errors.Is(cause, storage.ErrDisplaced) || !strings.Contains(cause.Error(), "t-0: offsets 1 to 2") {
			t.Errorf("got the cause %q, want a displacement with its offsets", cause)
		}
		if initial.RetiredIncarnation != id.Incarnation || initial.Peers != nil {
			t.Errorf("got the new record %+v, want a retired disk without peers", initial)
		}
		return "store.displaced-1", nil
	})
	if err != nil {
		t.Error(err)
	}
}
