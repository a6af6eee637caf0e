package mirror

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

const testNow = 1_000_000_000

var following, archiving = metadata.MirrorOptions{FollowLogStart: true}, metadata.MirrorOptions{}

// newTask returns a task whose log ends at end. Unless end is 0, it had no lag at testNow.
func newTask(end int64, cleanupPolicy string) *task {
	t := &task{}
	t.topic = &metadata.Topic{Mirror: &metadata.TopicMirror{},
		Configs: map[string]string{"cleanup.policy": cleanupPolicy}}
	t.view = &replica.View{Import: partition.ImportState{Session: 1, Phase: partition.Importing}}
	if t.view.HighWatermark = end; end > 0 {
		t.syncedAt, t.view.Import.Cursor.SyncedAt = testNow, testNow
	}
	return t
}

func fetchedAt(offset int64) source.Fetched {
	b := batch.Build(make([]batch.Record, 1))
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(7)
	return source.Fetched{Batches: b, Next: offset + 1, HighWatermark: offset + 1}
}

func TestPlanImportChoosesStartingOffset(t *testing.T) {
	task := newTask(0, "delete")
	task.startAt = 50
	if _, needed := task.planImport(source.Fetched{Next: 50, HighWatermark: 60}, following, testNow); needed {
		t.Error("set the position before receiving the first batch")
	}
	for epoch, f := range map[int32]source.Fetched{-1: {Next: 50, HighWatermark: 50}, 7: fetchedAt(50)} {
		if r, needed := task.planImport(f, archiving, testNow); !needed || r.LogStart != 50 ||
			r.Cursor.SourceEpoch != epoch {
			t.Errorf("got %+v, %t; want log start 50 and epoch %d", r, needed, epoch)
		}
	}
	// Only the first entry of the request was committed, and the first batch begins at 45.
	task = newTask(45, "delete")
	if task.view.Import.LogStart = 50; task.fetchOffset() != 50 {
		t.Errorf("fetches the deleted offset %d", task.fetchOffset())
	}
}

// Regression test for redpanda#30785 and #30996.
func TestPlanImportFollowsLogStartWhileIdle(t *testing.T) {
	for start, want := range map[int64]int64{4: 4, 99: 10} {
		idle := source.Fetched{Next: 10, HighWatermark: 10, LogStart: start}
		if r, needed := newTask(10, "delete").planImport(idle, following, testNow); !needed || r.LogStart != want {
			t.Errorf("source start %d: got %+v, %t", start, r, needed)
		}
		r, _ := newTask(10, "delete").planImport(idle, archiving, testNow)
		if r.LogStart != 0 || !r.Cursor.Retain || r.Cursor.SourceStart != start {
			t.Errorf("source start %d without following it: got %+v", start, r)
		}
		longer := metadata.MirrorOptions{FollowLogStart: true, TopicConfigs: map[string]string{"retention.ms": "-1"}}
		if r, _ := newTask(10, "delete").planImport(idle, longer, testNow); r.LogStart != 0 || r.Cursor.Retain {
			t.Errorf("source start %d with overridden retention: got %+v", start, r)
		}
	}
}

func TestMayMissDeletions(t *testing.T) {
	const day = 86_400_000
	for _, c := range []struct {
		sourceMS, lagMS int64
		want            bool
	}{{day, 60_000, false}, {day, day, true}, {1000, 19_000, true}, {0, 0, true}, {30 * day, day, true}} {
		task := newTask(10, "compact")
		if task.tombstoneMS = c.sourceMS; task.mayMissDeletions(testNow+c.lagMS) != c.want {
			t.Errorf("%+v: got %t", c, !c.want)
		}
	}
}

func TestTombstonesMayBeMissedBeforeFailback(t *testing.T) {
	for now, want := range map[int64]bool{testNow: false, testNow + 2*86_400_000: true} {
		task := newTask(0, "compact")
		task.view.HighWatermark, task.view.Import.Base, task.tombstoneMS = 10, 10, 86_400_000
		task.view.SetSource(logreader.Source{MaxTimestamp: testNow})
		if task.planImport(fetchedAt(12), archiving, now); task.mayMissDeletions(now) != want {
			t.Errorf("at %d: got %t", now, !want)
		}
	}
}

func TestLagSecondsStayBoundedUnderContinuousLoad(t *testing.T) {
	task := newTask(10, "delete")
	for i := range int64(10) {
		task.advance(source.Fetched{Next: 10 + i, HighWatermark: 11 + i}, time.UnixMilli(testNow+1000*i))
	}
	m := &metadata.Mirror{ID: 1, State: metadata.MirrorRunning}
	if s := task.status(m, task.progress, testNow+9000); s.LagSeconds != 1 || s.State != Copying {
		t.Errorf("got %+v, want a lag of one second", s)
	}
}

func TestLagIsUnknownWithoutRecentFetch(t *testing.T) {
	for _, c := range []struct{ sourceEnd, ageMS, want int64 }{{-1, 0, -1}, {10, 0, 0}, {10, 9000, -1}, {12, 9000, 2}} {
		task := newTask(10, "delete")
		task.sourceEnd = c.sourceEnd
		if s := task.status(&metadata.Mirror{ID: 1}, task.progress, testNow+c.ageMS); s.Lag != c.want {
			t.Errorf("%+v: got lag %d", c, s.Lag)
		}
	}
}

func TestTranslateOffsets(t *testing.T) {
	topics := map[string]*metadata.Topic{"t": {}}
	for name, c := range map[string]struct{ committed, end, want int64 }{
		"KAFKA-12468 negative lag":    {90, 50, 50},
		"KAFKA-12635 empty partition": {70, 70, 70},
		"KAFKA-10048 offset zero":     {0, 50, 0},
	} {
		got := translate(diff.Group{Offsets: map[source.Key]diff.Offset{
			{Topic: "t"}:           {At: c.committed},
			{Topic: "t", Index: 2}: {At: 5}, // not being copied
		}}, topics, map[source.Key]int64{{Topic: "t"}: c.end, {Topic: "t", Index: 1}: 9})
		if len(got) != 1 || got[0].Offset != c.want {
			t.Errorf("%s: got %+v; want only offset %d", name, got, c.want)
		}
	}
}

func TestCheckDrained(t *testing.T) {
	for name, c := range map[string]struct {
		status PartitionStatus
		before int64
	}{
		"drained":     {PartitionStatus{State: Copying, End: 5}, 5},
		"growing":     {PartitionStatus{State: Copying, End: 5}, 4},
		"lagging":     {PartitionStatus{State: Copying, End: 4}, 5},
		"transaction": {PartitionStatus{State: Copying, End: 5, Transactions: 1}, 5},
		"verifying":   {PartitionStatus{State: Copying, End: 5, Verifying: true}, 5},
		"outdated":    {PartitionStatus{State: Copying, End: 5, LagSeconds: 2}, 5},
		"unvalidated": {PartitionStatus{State: Starting, End: 5}, 5},
	} {
		err := checkDrained(c.status, source.Offsets{{}: {Offset: c.before}}, map[source.Key]diff.Log{{}: {End: 5}},
			time.Second)
		if (err == nil) != (name == "drained") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCopiedACLs(t *testing.T) {
	const topic, group, cluster, prefixed, write, deny = 2, 3, 4, 4, 4, 2
	for acl, want := range map[metadata.ACL]bool{
		{Kind: topic, Name: "orders"}:                   true,
		{Kind: topic, Name: "ord"}:                      false,
		{Kind: topic, Name: "ord", Pattern: prefixed}:   true,
		{Kind: topic, Name: "secret", Permission: deny}: true,
		{Kind: group, Name: "g"}:                        true,
		{Kind: cluster}:                                 false,

		{Kind: topic, Name: "*", Principal: "User:*", Host: "*", Operation: write, Permission: deny}: false,
	} {
		if got := isCopiedACL(acl, []string{"orders"}); got != want {
			t.Errorf("%+v: got %t", acl, got)
		}
	}
}

func TestDenialsForLocalTopicsAreCopiedOnlyWithGrants(t *testing.T) {
	const topic, deny = 2, 2
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"migrated": {}, "orders": {}}}
	denial := func(name string) metadata.ACL { return metadata.ACL{Kind: topic, Name: name, Permission: deny} }
	for _, c := range []struct {
		acls []metadata.ACL
		want int
	}{
		{[]metadata.ACL{denial("migrated")}, 0},
		{[]metadata.ACL{denial("migrated"), {Kind: topic, Name: "orders"}}, 1},
		{[]metadata.ACL{denial("migrated"), {Kind: topic, Name: "*"}}, 2},
		{[]metadata.ACL{denial("orders"), denial("*"), denial("absent")}, 3},
	} {
		if got := withoutLocalDenials(slices.Clone(c.acls), []string{"orders"}, image); len(got) != c.want {
			t.Errorf("%+v: got %+v, want %d ACLs", c.acls, got, c.want)
		}
	}
}

func TestApprovalCoversOnlyEarlierRecords(t *testing.T) {
	now := time.UnixMilli(testNow)
	task := &task{approvedEnd: 10, approvedAt: now}
	for name, c := range map[string]struct{ got, want bool }{
		"backlog":    {task.needsApproval(fetchedAt(9), now), false},
		"new record": {task.needsApproval(fetchedAt(10), now), true},
		"expired":    {task.needsApproval(fetchedAt(9), now.Add(time.Minute)), true},
		"idle":       {task.needsApproval(source.Fetched{Next: 10}, now.Add(time.Minute)), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %t", name, c.got)
		}
	}
}
