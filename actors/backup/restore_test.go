package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestRestoreResumesAfterFailureAtEveryStep(t *testing.T) {
	for failAt := 2; ; failAt++ { // The first step only reads the metadata.
		c, l := newSource(t, 7)
		c.addTopic(NewTopic{Name: "u", Partitions: 1})
		c.create()
		want, target, steps := *l, newFakeCluster(t, "copy", c.Bucket), 0
		target.hook = func(string, storage.RaftGroupID) error {
			if steps++; steps == failAt {
				return errInjected
			}
			return nil
		}
		req := RestoreRequest{Selector: Selector{ClusterID: "source"}}
		if _, err := target.restore(req); steps < failAt {
			noError(t, err)
			return
		} else if err == nil || !target.meta.Image().Topics["t"].Restoring {
			t.Fatalf("step %d: an incomplete topic is available (%v)", failAt, err)
		}
		l.produce(1)
		c.create() // The restore must not switch to this point.
		_, err := target.restore(req)
		noError(t, err)
		wantSameLog(t, target.log("t", 0), &want)
	}
}

func TestRestoreNeverOverwritesTopic(t *testing.T) {
	c, l := newSource(t, 3)
	c.addTopic(NewTopic{Name: "a", Partitions: 1})
	p := c.create()
	c.deleteTopic("a")
	index := c.meta.Image().Index
	for _, s := range []Selector{{Topic: "t"}, {Point: p.ID}} {
		_, err := c.restore(RestoreRequest{Selector: s})
		wantError(t, err, `"t": the topic already exists`)
	}
	report, err := c.restore(RestoreRequest{Selector: Selector{Point: p.ID}, SkipExisting: true, DryRun: true})
	if err != nil || report.Topics[0].Action != ActionCreate || report.Topics[1].Action != ActionSkip {
		t.Errorf("got plan %+v (%v)", report, err)
	}
	if c.meta.Image().Index != index {
		t.Error("a rejected restore or dry run changed the metadata")
	}
	rename := RestoreRequest{Selector: Selector{Topic: "t"}, NewName: "new"}
	_, err = c.restore(rename)
	noError(t, err)
	wantSameLog(t, c.log("new", 0), l)
	_, err = c.restore(rename)
	wantError(t, err, "already exists")
}

func TestFindSelectsLatestMatchingPoint(t *testing.T) {
	c, _ := newSource(t, 1)
	c.now = c.now.Add(time.Second / 2)
	first, second := c.create(), c.create()
	c.deleteTopic("t")
	for s, want := range map[Selector]PointInfo{
		{ClusterID: "source"}:                                          c.create(),
		{ClusterID: "source", Topic: "t"}:                              second,
		{ClusterID: "source", Before: time.UnixMilli(second.Time - 1)}: first,
		{Point: first.ID}:                                              first,
	} {
		if got, err := c.Find(t.Context(), s); err != nil || got.PointInfo != want {
			t.Errorf("%s: got %+v (%v), want %s", s, got, err, want.ID)
		}
	}
	_, err := c.Find(t.Context(), Selector{ClusterID: "../source"})
	wantError(t, err, "invalid cluster ID")
}

func TestCopyOfDisksHasSeparatePoints(t *testing.T) {
	c, _ := newSource(t, 1)
	original := c.create()
	wantDefault := func(want PointInfo) {
		t.Helper()
		report, err := c.restore(RestoreRequest{Selector: Selector{Topic: "t"}, NewName: "new", DryRun: true})
		if err != nil || report.Point != want {
			t.Errorf("the default point is %+v (%v), want %+v", report.Point, err, want)
		}
		report, err = c.Verify(t.Context(), VerifyRequest{Lineage: Lineage(c.meta.Image())}, new(Tracker))
		if err != nil || report.Point != want {
			t.Errorf("verified point %+v (%v), want %+v", report.Point, err, want)
		}
	}
	claim := metadata.BucketClaim{OwnerID: "copy", Sequence: 1}
	c.apply(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Claim: claim}})
	wantDefault(original)
	before := c.keys("source/")
	c.expireHistory()
	wantDefault(c.create())
	if after := c.keys("source/"); !slices.Equal(after, before) {
		t.Errorf("the original's objects changed from %v to %v", before, after)
	}
}

func TestExpireRetainsPointOfUnfinishedRestore(t *testing.T) {
	c, _ := newSource(t, 3)
	p := c.create()
	c.deleteTopic("t")
	c.addTopic(NewTopic{Name: "t", Partitions: 1, Origin: p.ID + "/id"})
	c.expireHistory()
	c.restoredCopy(p)
}

func TestCorruptOrMissingObjectIsReportedByName(t *testing.T) {
	c, _ := newSource(t, 70) // requires a manifest page
	p := c.create()
	s := Selector{Point: p.ID}
	for _, key := range c.keys("source/") {
		check := func() {
			t.Helper()
			_, err := newFakeCluster(t, "copy", c.Bucket).restore(RestoreRequest{Selector: s})
			wantError(t, err, key)
			report, err := c.Verify(t.Context(), VerifyRequest{Selector: s}, new(Tracker))
			if key == p.key() {
				wantError(t, err, key)
			} else if len(report.Problems) != 1 || !strings.Contains(report.Problems[0], key) {
				t.Fatalf("got problems %q (%v), want %s", report.Problems, err, key)
			}
		}
		object, err := c.Bucket.Get(t.Context(), key, 0, -1)
		noError(t, err)
		corrupt := slices.Clone(object)
		corrupt[len(corrupt)/2] ^= 0x55
		noError(t, c.Bucket.Put(t.Context(), key, corrupt))
		if check(); key != p.key() {
			noError(t, c.Bucket.Delete(t.Context(), key))
			check()
		}
		noError(t, c.Bucket.Put(t.Context(), key, object))
	}
}

func TestRestorePreservesInheritedRetention(t *testing.T) {
	c, _ := newSource(t, 1)
	static, err := configdef.ParseBroker(map[string]string{"log.retention.ms": "-1"})
	noError(t, err)
	c.writer.Local.Static = static
	got := c.restoredCopy(c.create()).meta.Image().Topics["t"].Configs
	if len(got) != 1 || got["retention.ms"] != "-1" {
		t.Errorf("got overrides %v, want only retention.ms=-1", got)
	}
}

func TestRestoreRetainsExistingUsers(t *testing.T) {
	addUser := func(c *fakeCluster, name string, m sasl.Scram) {
		key := make([]byte, m.Size())
		c.apply(metadata.Command{AlterCredentials: &metadata.AlterCredentials{Secret: key, Set: []metadata.Credential{
			{User: name, Mechanism: m, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096},
		}}})
	}
	c, _ := newSource(t, 0)
	target := newFakeCluster(t, "copy", c.Bucket)
	addUser(c, "admin", sasl.ScramSHA256)
	addUser(c, "app", sasl.ScramSHA256)
	addUser(target, "admin", sasl.ScramSHA512)
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: c.create().ID}})
	noError(t, err)
	for user, want := range map[string]bool{"admin": false, "app": true} {
		if _, got := target.meta.Image().Credential(sasl.ScramSHA256, user); got != want {
			t.Errorf("%s: restored = %v, want %v", user, got, want)
		}
	}
}

func TestGroupRequestPreservesAddedSharePartitions(t *testing.T) {
	c := group.New(group.Config{}, newNonce)
	r := GroupRequest{Group: []byte("g"), Topic: [16]byte{1}, SharePartitions: []int32{0, 1}, ShareFirstAdded: 1}
	for range 2 {
		err := r.Apply(1, c, "t")
		if got, _ := c.Share.InitializedTopics("g"); err != nil || len(got) != 1 || !got[0].IsAdded(1) {
			t.Fatalf("got topics %+v (%v), want partition 1 marked as added", got, err)
		}
	}
}

func TestShareMemberDuringRestoreDoesNotHideAddedPartitions(t *testing.T) {
	subscribed := GroupRequest{Group: []byte("g"), Topic: [16]byte{1}, SharePartitions: []int32{0, 1}}
	grownBeforePoint, grownSinceLastMember := subscribed, subscribed
	grownBeforePoint.ShareFirstAdded, grownSinceLastMember.SharePartitions = 1, []int32{0}
	for _, r := range []GroupRequest{grownBeforePoint, grownSinceLastMember} {
		c := group.New(group.Config{}, newNonce)
		_, err := subscribed.Apply(1, c, "t"), r.Apply(1, c, "t")
		if got, _ := c.Share.InitializedTopics("g"); err != nil || len(got[0].Partitions) != 2 || !got[0].IsAdded(1) {
			t.Errorf("got topics %+v (%v), want partition 1 marked as added", got, err)
		}
	}
}

func TestClusterRestoreIgnoresPointOfInterruptedTopicRestore(t *testing.T) {
	c, l := newSource(t, 3)
	old := c.create()
	l.produce(2)
	latest, target := c.create(), newFakeCluster(t, "copy", c.Bucket)
	target.once("create", func() { target.hook = func(string, storage.RaftGroupID) error { return errInjected } })
	_, err := target.restore(RestoreRequest{Selector: Selector{Point: old.ID, Topic: "t"}, NewName: "old"})
	wantError(t, err, errInjected.Error())
	target.hook = nil
	_, err = target.restore(RestoreRequest{Selector: Selector{ClusterID: "source"}})
	noError(t, err)
	wantSameLog(t, target.log("t", 0), l)
	_, err = target.restore(RestoreRequest{Selector: Selector{Point: latest.ID, Topic: "t"}, NewName: "old"})
	wantError(t, err, old.ID+" is unfinished")
}

func TestRestoreWarnsAboutACLsAndTieredRecords(t *testing.T) {
	c, l := newSource(t, 2)
	segment, err := c.putSegment(l, "source/tiered/0.seg", 0, 2)
	noError(t, err)
	l.Tiered = append(l.Tiered, segment)
	c.apply(metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{
		{Kind: 2, Pattern: 4, Name: "t", Principal: "User:app", Host: "*", Operation: 3, Permission: 3},
	}}})
	c.create()
	for name, want := range map[string]bool{"t-copy": false, "copy": true} {
		report, err := c.restore(RestoreRequest{Selector: Selector{Topic: "t"}, NewName: name, DryRun: true})
		noError(t, err)
		got := strings.Join(report.Warnings, "\n")
		if strings.Contains(got, "different ACLs") != want || !strings.Contains(got, "troupe backup verify") {
			t.Errorf("%s: got warnings %q, want one about tiered records, and about ACLs = %v", name, got, want)
		}
	}
}

func TestRestoreWarnsAboutUnenforcedACLs(t *testing.T) {
	c, _ := newSource(t, 1)
	c.apply(metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{
		{Kind: 2, Pattern: 3, Name: "t", Principal: "User:app", Host: "*", Operation: 3, Permission: 3},
	}}})
	p, target := c.create(), newFakeCluster(t, "copy", c.Bucket)
	for authorizer, want := range map[string]bool{"": true, configdef.StandardAuthorizer: false} {
		static, err := configdef.ParseBroker(map[string]string{"authorizer.class.name": authorizer})
		noError(t, err)
		r := Restorer{Repository: c.Repository, Runtime: c, Target: target, Local: metadata.LocalConfig{Static: static}}
		for _, s := range []Selector{{Point: p.ID}, {Point: p.ID, Topic: "t"}} {
			report, err := r.Restore(t.Context(), RestoreRequest{Selector: s, DryRun: true}, new(Tracker))
			if noError(t, err); hasWarning(report, "authorizer.class.name") != want {
				t.Errorf("authorizer %q, %s: got warnings %q", authorizer, s, report.Warnings)
			}
		}
	}
}

func hasWarning(r Report, text string) bool {
	return strings.Contains(strings.Join(r.Warnings, "\n"), text)
}

// An operator repeats the command if the connection is lost just before the restore finishes.
func TestRepeatedClusterRestoreReportsCompletion(t *testing.T) {
	c, _ := newSource(t, 1)
	p := c.create()
	_, err := c.restoredCopy(p).restore(RestoreRequest{Selector: Selector{ClusterID: p.ClusterID}})
	wantError(t, err, "its restore from this point has finished")
}

func TestClusterRestoreWarnsIfNoTopicIsRestored(t *testing.T) {
	c, _ := newSource(t, 1)
	before := c.create()
	c.deleteTopic("t")
	for p, want := range map[PointInfo]bool{before: false, c.create(): true} {
		report, err := c.restore(RestoreRequest{Selector: Selector{Point: p.ID}, SkipExisting: true, DryRun: true})
		if noError(t, err); hasWarning(report, "no topic") != want {
			t.Errorf("point %d: got warnings %q", p.Sequence, report.Warnings)
		}
	}
}

// The backup that follows a recreation becomes the default point, although it lacks the lost
// records.
func TestRestoreWarnsAboutRecreatedPartition(t *testing.T) {
	c, _ := newSource(t, 1)
	wantWarning := func(s Selector, want bool) {
		t.Helper()
		s.Topic = "t"
		report, err := c.restore(RestoreRequest{Selector: s, NewName: "copy", DryRun: true})
		noError(t, err)
		if hasWarning(report, `partitions [0] of topic "t" were recreated`) != want {
			t.Errorf("%s: got warnings %q, want one about the recreation = %v", s, report.Warnings, want)
		}
	}
	c.create()
	beforeLoss := c.create()
	wantWarning(Selector{ClusterID: beforeLoss.ClusterID}, false)

	c.now = c.now.Add(time.Minute)
	c.meta.Image().Partition("t", 0).FirstOffset = 1000
	c.create()

	wantWarning(Selector{ClusterID: beforeLoss.ClusterID}, true)
	wantWarning(Selector{ClusterID: beforeLoss.ClusterID, Before: time.UnixMilli(beforeLoss.Time)}, false)
}

func TestPlanCreateWarnsIfNoTopicIsSelected(t *testing.T) {
	c, _ := newSource(t, 1)
	c.addTopic(NewTopic{Name: metadata.ShareGroupState, Partitions: 1})
	for _, selected := range []bool{false, true} {
		report := PlanCreate(c.meta.Image(), func(string) bool { return selected })
		if hasWarning(report, "backup.topics") == selected {
			t.Errorf("selected = %v: got warnings %q", selected, report.Warnings)
		}
	}
}

func TestRestoreWarnsAboutDiskSpace(t *testing.T) {
	c, _ := newSource(t, 10)
	c.create()
	for free, want := range map[int64]bool{0: false, 1000: true, 1 << 20: false} {
		c.freeBytes = free
		report, err := c.restore(RestoreRequest{Selector: Selector{Topic: "t"}, NewName: "copy", DryRun: true})
		if noError(t, err); hasWarning(report, "disk reserve") != want {
			t.Errorf("%d bytes free for %+v: got warnings %q", free, report.Topics, report.Warnings)
		}
	}
}

// committingTarget counts commits. Commands that arrive together share a commit.
type committingTarget struct {
	Target
	mu       sync.Mutex
	commits  map[time.Time]bool
	commands []metadata.Command
}

func (*committingTarget) CurrentImage() (*metadata.Image, error) {
	return metadata.NewMachine().Image(), nil
}

func (c *committingTarget) Submit(ctx context.Context, command metadata.Command) error {
	select {
	case <-time.After(time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.commits[time.Now()] = true
	c.commands = append(c.commands, command)
	return nil
}

func TestRestoredGroupSettingsShareCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 2 * maxConcurrency
		settings := map[string]map[string]string{}
		for i := range groups {
			settings[fmt.Sprint("g", i)] = map[string]string{"share.auto.offset.reset": "earliest"}
		}

		target := &committingTarget{commits: map[time.Time]bool{}}
		r := &Restorer{Runtime: actors.Goroutines{}, Target: target}
		noError(t, r.finish(t.Context(), &restorePlan{state: ClusterState{GroupConfigs: settings}}))
		n, commits := len(target.commands), len(target.commits)
		if n != groups+1 || commits > 3 || target.commands[n-1].FinishRestore == nil {
			t.Errorf("got %d commands in %d commits, want %d and then FinishRestore in 3", n, commits, groups)
		}
	})
}

func TestRestoreCompletesProtection(t *testing.T) {
	c, _ := newSource(t, 1)
	static, err := configdef.ParseBroker(map[string]string{"log.retention.ms": "-1"})
	noError(t, err)
	c.writer.Local.Static = static

	target := newFakeCluster(t, "copy", c.Bucket)
	report, err := target.restore(RestoreRequest{
		Selector: Selector{Point: c.create().ID}, Configs: map[string]string{configdef.DeletionProtection: "true"},
	})
	noError(t, err)

	const want = "cleanup.policy=delete, retention.bytes=-1, retention.ms=-1, troupe.deletion.protection=true"
	if got := configdef.FormatPairs(target.meta.Image().Topics["t"].Configs); got != want {
		t.Errorf("got the overrides %s, want %s", got, want)
	}
	if !hasWarning(report, "also sets cleanup.policy=delete, retention.bytes=-1,") {
		t.Errorf("got the warnings %q, want the added values", report.Warnings)
	}
}
