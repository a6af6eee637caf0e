package registry

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// fork returns a promoted copy of the log.
func (l *testLog) fork() *testLog {
	other := newTestLog(l.t)
	other.env.Log = "copy"
	other.append(l.records...)
	return other
}

func (l *testLog) asBatch() batch.Batch {
	var records []batch.Record
	for _, r := range l.records {
		records = append(records, batch.Record{Key: r.Key, Value: r.Value})
	}
	return batch.Build(records)
}

func (l *testLog) asOrigin(from int64) *Origin {
	o := NewOrigin(from)
	if err := o.Load(l.asBatch(), l.env.MaxBytes); err != nil {
		l.t.Fatal(err)
	}
	return o
}

func (l *testLog) executeMerge(c Command) (Result, error) {
	result, records, err := l.Decide(c, l.env)
	l.append(records...)
	return result, err
}

func (l *testLog) purgeSubject(subject string) {
	l.expect(0, Command{Operation: DeleteSubject, Subject: subject})
	l.expect(0, Command{Operation: DeleteSubject, Subject: subject, Permanent: true})
}

// expectMerge checks the report of a merge, and that repeating it writes nothing.
func (l *testLog) expectMerge(o *Origin, selected []Selected, related bool, want ...string) {
	l.t.Helper()
	report, err := o.MergeInto(l.SkipPresent(l.executeMerge), selected, related)
	if err != nil || !slices.EqualFunc(report, want, func(m Merged, want string) bool {
		return strings.HasPrefix(fmt.Sprintf("%s/%d %t %s", m.Subject, m.Version, m.Conflict, m.Result), want)
	}) {
		l.t.Fatalf("got report %q (%v), want %q", report, err, want)
	}
	l.compactAndReplay()
	end := l.end
	if _, err := o.MergeInto(l.executeMerge, selected, related); err != nil || l.end != end {
		l.t.Fatalf("the repeated merge wrote %d records (%v)", l.end-end, err)
	}
}

func TestMergeRestoresSelectedSubjectsAndReferences(t *testing.T) {
	l := newTestLog(t)
	l.expect(0, registration("common", "c"))
	l.expect(0, registration("t-value", "a"))
	want := l.expect(0, registration("t-value", "a b", Reference{"c", "common", 1}))
	l.expect(0, registration(":.c:t-value", "d"))
	l.expect(0, registration("secret", "s"))
	o := l.asOrigin(0)
	o.Restore = true
	for _, subject := range []string{"t-value", "common", "secret"} {
		l.purgeSubject(subject)
	}
	l.expectMerge(o, o.Select("t-value", "u-value"), true, ":.c:u-value/1 false merged as version 1",
		"common/1 false merged as version 1", "u-value/2 false merged as version 2",
		"u-value/1 false merged as version 1")
	if got := l.ByIDInSubject(want.ID, "u-value"); got.GUID != want.GUID || !got.equal(&want.Schema) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	l.expectMerge(o, o.Select("sec*", ""), true, "secret/1 false merged as version 1")
}

func TestMergeRenumbersDivergentVersions(t *testing.T) {
	east := newTestLog(t)
	east.expect(0, registration("common", "a"))
	east.expect(0, registration("purged", "p"))
	west, shared := east.fork(), east.end
	west.purgeSubject("purged")
	lost, latest := east.expect(0, registration("common", "a east")), west.expect(0, registration("common", "a west"))
	order := east.expect(0, registration("order", "o", Reference{"c", "common", 2}))
	for _, l := range []*testLog{east, west} { // These have the same GUID, but different references.
		l.expect(0, registration("both", "b", Reference{"c", "common", 2}))
	}
	o := east.asOrigin(shared)
	west.expectMerge(o, o.SelectAll(), true, "common/2 false merged as the soft-deleted version 3",
		"order/1 false merged as version 1", "both/1 true available by its ID")
	if got := First(west.NewestFirst("common", Live)); got.ID != latest.ID {
		t.Errorf("the latest version changed to %+v", got)
	}
	if got := west.versionAt(First(west.ByGUID(order.GUID)).References[0].target("")); got.ID != lost.ID {
		t.Errorf("the reference resolves to %+v, want %+v", got, lost)
	}
}

func TestMergeNeverChangesMeaningOfID(t *testing.T) {
	other, l := newTestLog(t), newTestLog(t)
	l.expect(0, registration("a", "mine"))
	l.expect(0, registration("purged", "p"))
	l.purgeSubject("purged")
	other.expect(0, registration("a", "theirs"))
	other.expect(0, registration("b", "b"))
	other.expect(0, registration("c", "c", Reference{"a", "a", 1}))
	other.expect(0, registration("d", "d"))
	o := other.asOrigin(0)
	l.expectMerge(o, o.SelectAll(), false, "d/1 false", "a/1 true not merged: ID 1 identifies a different",
		"c/1 true not merged, because its reference", "b/1 true not merged: ID 2 may belong")
	if v := l.expect(0, registration("next", "n")); v.ID <= inheritedIDGap {
		t.Errorf("got ID %d, which the other registry may have assigned", v.ID)
	}
}

func TestMergeDoesNotBindDanglingReference(t *testing.T) {
	other, l := newTestLog(t), newTestLog(t)
	other.expect(0, registration("a", "a"))
	dangling := Schema{Text: "b", References: []Reference{{"a", "a", 1}}}
	l.append((&Version{Subject: "b", Number: 1, ID: 9, Schema: dangling}).record())
	o := other.asOrigin(0)
	l.expectMerge(o, o.SelectAll(), false, "a/1 false merged as version 2")
}

func TestMergeRespectsModeAndCapacity(t *testing.T) {
	other := newTestLog(t)
	other.expect(0, registration("a", "a"))
	o, readOnly, full := other.asOrigin(0), newTestLog(t), newTestLog(t)
	readOnly.expect(0, Command{Operation: SetMode, Mode: ReadOnly})
	full.env.MaxBytes = 100
	for _, l := range []*testLog{readOnly, full} {
		_, err := o.MergeInto(l.executeMerge, o.SelectAll(), true)
		if e, _ := errors.AsType[*Error](err); valueOf(e).Code != NotPermitted || l.NumVersions() > 0 {
			t.Errorf("got error %v and %d versions", err, l.NumVersions())
		}
	}
	if err := NewOrigin(0).Load(other.asBatch(), full.env.MaxBytes); err == nil {
		t.Error("loaded an origin that exceeds the capacity")
	}
}

func TestForeignIDsAreSkippedOncePerContext(t *testing.T) {
	l := newTestLog(t)
	l.expect(0, registration("own", "o"))
	l.env.ForeignIDs = true
	for _, context := range []string{"", ":.empty:"} {
		first := l.expect(0, registration(context+"a", "a"))
		l.compactAndReplay()
		if next := l.expect(0, registration(context+"b", "b")); first.ID <= inheritedIDGap || next.ID != first.ID+1 {
			t.Errorf("context %q: got IDs %d and %d, want consecutive IDs after a gap", context, first.ID, next.ID)
		}
	}
}

func TestLostLogAssignsNoIDsUntilRestored(t *testing.T) {
	backup := newTestLog(t)
	backup.expect(0, registration("s", "a"))

	l := newTestLog(t)
	l.env.LostLog = true
	l.expect(NotPermitted, registration("new", "n"))

	o := backup.asOrigin(0)
	l.expectMerge(o, o.SelectAll(), true, "s/1")
	l.compactAndReplay()
	for _, subject := range []string{"new", ":.empty:new"} {
		if v := l.expect(0, registration(subject, "n")); v.ID <= inheritedIDGap {
			t.Errorf("subject %q: got ID %d, which may have been assigned after the backup", subject, v.ID)
		}
	}
}

func TestMergeExtendsUnchangedSubject(t *testing.T) {
	east := newTestLog(t)
	east.expect(0, registration("s", "a"))
	unchanged, changed, deleted := east.fork(), east.fork(), east.fork()
	changed.expect(0, registration("s", "a west"))
	deleted.expect(0, Command{Operation: DeleteSubject, Subject: "s"})
	east.expect(0, registration("s", "a b"))
	east.expect(0, registration("s", "a b c"))
	o := east.asOrigin(unchanged.end)
	unchanged.expectMerge(o, o.SelectAll(), true, "s/3 false merged as version 3", "s/2 false merged as version 2")
	unchanged.purgeSubject("s")
	for _, l := range []*testLog{changed, deleted, unchanged} {
		l.expectMerge(o, o.SelectAll(), true, "s/3 false merged as the soft-", "s/2 false merged as the soft-")
	}
}

func TestRestoreRecoversLatestVersionsOfDeletedSubjects(t *testing.T) {
	for _, permanent := range []bool{false, true} {
		l := newTestLog(t)
		l.expect(0, registration("common", "a"))
		l.expect(0, registration("common", "a b"))
		l.expect(0, registration("s", "s", Reference{"c", "common", 1}))
		o := l.asOrigin(0)
		o.Restore = true
		for _, subject := range []string{"s", "common"} {
			if permanent {
				l.purgeSubject(subject)
			} else {
				l.expect(0, Command{Operation: DeleteSubject, Subject: subject})
			}
		}
		l.expectMerge(o, o.Select("s", ""), true, "common/1 false merged as version 1",
			"s/1 false merged as version 1", "common/2 false merged as version 2")
		l.expect(0, Command{Operation: DeleteVersion, Subject: "common", Version: 2})
		l.expectMerge(o, o.SelectAll(), true) // A subject that is in use retains its deletions.
	}
}
