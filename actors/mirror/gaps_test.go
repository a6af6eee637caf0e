package mirror

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// keyedAt returns a batch with one record per letter. An uppercase letter is a tombstone.
func keyedAt(offset int64, keys string) batch.Batch {
	var records []batch.Record
	for _, k := range []byte(keys) {
		r := batch.Record{Key: []byte{k | ' '}}
		if k >= 'a' {
			r.Value = []byte("v")
		}
		records = append(records, r)
	}
	b := batch.Build(records)
	b.SetBaseOffset(offset)
	return b
}

func TestVerifierFindsKeysWithoutSuccessor(t *testing.T) {
	v := &verifier{missing: make(map[keyDigest]int64)}
	thinned, err := keyedAt(0, "abcd").Filter(func(r batch.RecordInfo) bool { return r.Offset == 0 })
	if err != nil {
		t.Fatal(err)
	}
	remote := []byte(slices.Concat(thinned, keyedAt(5, "c")))
	for _, local := range []batch.Batch{keyedAt(0, "abcd"), keyedAt(4, "B"), keyedAt(5, "c"), keyedAt(6, "e")} {
		remote = v.compare(local, remote)
	}
	v.search(keyedAt(7, "e"))
	if got := slices.Collect(maps.Values(v.missing)); !slices.Equal(got, []int64{3}) {
		t.Errorf("got the stale offsets %v, want only that of key d", got)
	}
}

func TestOnlyRemovedBatchesExposeTransactions(t *testing.T) {
	marker := batch.Marker{ProducerID: 1}.Batch(0)
	marker.SetBaseOffset(10)
	for name, c := range map[string]struct {
		batches []byte
		want    int
	}{
		"no gap":           {keyedAt(10, "a"), 0},
		"gap":              {keyedAt(11, "a"), 2},
		"emptied marker":   {marker.WithoutRecords(), 2},
		"gap after marker": {slices.Concat(marker, keyedAt(12, "a")), 1},
	} {
		open := openTransactions{1: 3, 2: 4}
		if open.retainExposed(c.batches, 10); len(open) != c.want {
			t.Errorf("%s: got %v, want %d transactions", name, open, c.want)
		}
	}
}

func TestOvertakenPartitionRestarts(t *testing.T) {
	task := newTask(10, "delete")
	if !task.mayRestart(archiving) {
		t.Error("the initial copy may not restart")
	}
	if task.view.Import.Cursor.CaughtUp = true; task.mayRestart(archiving) || !task.mayRestart(following) {
		t.Error("only a mirror that follows the log start may discard a complete copy")
	}
	task.startAt, task.view.Import.Cursor.Skipped = 25, 1
	r, _ := task.planImport(fetchedAt(25), following, testNow)
	if c := r.Cursor; !r.Restart || r.LogStart != 25 || c.Skipped != 16 || c.SkippedFrom != 10 || c.SkippedTo != 25 {
		t.Errorf("got %+v", r)
	}
}

func TestCopyWaitsForDiskSpace(t *testing.T) {
	node, hasSpace := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}}), false
	defer node.Stop()
	s := NewService(node, Options{HasSpace: func(metadata.NodeID) bool { return hasSpace }})
	f := &fetcher{run: &run{Service: s, mirror: &metadata.Mirror{}}}
	for _, hasSpace = range []bool{false, true} {
		task := newTask(10, "delete")
		task.topic.Partitions = []*metadata.Partition{{Replicas: []metadata.Replica{{Node: 1}}}}
		task.view.Import.Cursor.Retain = true
		commit := f.prepareCommit(t.Context(), task, fetchedAt(10), time.UnixMilli(testNow))
		if (commit != nil) != hasSpace || (task.err == nil) != hasSpace {
			t.Errorf("with space %t: appends %t, error %v", hasSpace, commit != nil, task.err)
		}
	}
}

func TestOverridesRemainValidForEachTopic(t *testing.T) {
	overrides := map[string]string{"remote.storage.enable": "true", "local.retention.ms": "50", "retention.bytes": "7"}
	for policy, want := range map[string][3]string{"delete": {"true", "-2", "7"}, "compact": {"", "", "7"}} {
		m := withOverrides(map[string]string{"cleanup.policy": policy, "retention.ms": "10"}, overrides)
		if got := [3]string{m["remote.storage.enable"], m["local.retention.ms"], m["retention.bytes"]}; got != want {
			t.Errorf("%s: got %q, want %q", policy, got, want)
		}
	}
}

func TestLocalRetentionFollowsLowerSourceRetention(t *testing.T) {
	s := &syncer{mirror: &metadata.Mirror{}}
	topic := &metadata.Topic{Configs: map[string]string{"retention.ms": "90", "local.retention.ms": "50"}}
	for retention, want := range map[string]map[string]string{
		"60": {"retention.ms": "60"},
		"10": {"retention.ms": "10", "local.retention.ms": "-2"},
	} {
		got := s.changedSettings(topic, source.Settings{Values: map[string]string{"retention.ms": retention}})
		if !maps.Equal(got, want) {
			t.Errorf("retention %s: got %v, want %v", retention, got, want)
		}
	}
}

func TestOvertakenProtectedPartitionDoesNotRestart(t *testing.T) {
	task := newTask(10, "delete")
	task.topic.Configs["troupe.deletion.protection"] = "true"
	for _, task.view.Import.Cursor.CaughtUp = range []bool{false, true} {
		if task.mayRestart(following) {
			t.Errorf("caught up %t: a protected partition may discard its records", task.view.Import.Cursor.CaughtUp)
		}
	}
}
