package group

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// mirrorCreated is one second after the start of a script.
const mirrorCreated = 1_001_000

// mirrorOffset copies an offset to group g, checks the result and returns the stored offset after a
// restart.
func (s *script) mirrorOffset(t *testing.T, version uint64, offset int64, want *kerr.Error) offsets.FetchedOffset {
	t.Helper()
	return s.mirrorOffsetOf(t, "t", version, offset, want)
}

func (s *script) mirrorOffsetOf(
	t *testing.T, topic string, version uint64, offset int64, want *kerr.Error,
) offsets.FetchedOffset {
	t.Helper()
	got := kerr.RequestTimedOut
	s.coordinator.CommitMirrored(s.now, offsets.MirroredGroup{
		ID: "g", Since: mirrorCreated, Version: version,
		Offsets: []offsets.MirroredOffset{{Topic: topic, TopicID: s.topicID(topic), Offset: offset, Metadata: "m"}},
	}, func(err *kerr.Error) { got = err })
	if s.flushWrites(); got != want {
		t.Fatalf("CommitMirrored: got %v, want %v", got, want)
	}
	s.restart()
	return s.coordinator.Fetch("g", topic, s.topicID(topic), []int32{0})[0]
}

// In redpanda#30285, an old offset with a current epoch prevented franz-go from committing.
func TestMirroredOffsetHasNoLeaderEpoch(t *testing.T) {
	if got := newScript().mirrorOffset(t, 1, 0, nil); got.Offset != 0 || got.Epoch != -1 || got.Metadata != "m" {
		t.Errorf("got %+v, want offset 0 with epoch -1 and its metadata", got)
	}
}

func TestMirroredOffsetIgnoresDelayedUpdate(t *testing.T) {
	s := newScript()
	s.now = mirrorCreated
	s.mirrorOffset(t, 2, 9, nil)
	if got := s.mirrorOffset(t, 1, 5, nil); got.Offset != 9 {
		t.Errorf("a delayed update changed the offset to %d", got.Offset)
	}
	if got := s.mirrorOffset(t, 2, 3, nil); got.Offset != 3 {
		t.Errorf("got offset %d after a reset to 3 on the source", got.Offset)
	}
}

func TestMirroredOffsetSkipsMovedGroup(t *testing.T) {
	s := newScript()
	s.run(t, "commit at=1")
	s.now = mirrorCreated
	s.mirrorOffset(t, 1, 5, nil) // The local commit predates the mirror.
	s.run(t, "commit at=5")
	s.restart()
	if got := s.mirrorOffset(t, 2, 9, kerr.NonEmptyGroup); got.Offset != 5 {
		t.Errorf("the offset of an empty, moved group changed to %d", got.Offset)
	}
	for kind, topic := range map[string]string{"consumer": "t", "streams": "in"} {
		s := newScript()
		joinFuncs[kind](s, "a", nil)
		s.mirrorOffsetOf(t, topic, 1, 9, kerr.NonEmptyGroup)
	}
}

func TestMirroredOffsetIsRefreshedBeforeExpiry(t *testing.T) {
	s := newScript()
	s.mirrorOffset(t, 1, 5, nil)
	s.mirrorOffset(t, 2, 5, nil)
	s.now += s.config.Offsets.RetentionMS() / 2
	if s.mirrorOffset(t, 2, 5, nil); len(s.log) != 2 {
		t.Errorf("got %d records, want the first commit and one refresh", len(s.log))
	}
}

// A group that has moved with one topic must still receive its offsets for the other topics.
func TestMirroredOffsetsMoveByPartition(t *testing.T) {
	for name, move := range map[string]func(*script){
		"commit": func(s *script) { s.run(t, "commit at=1") },
		"member": func(s *script) { joinFuncs["consumer"](s, "a", nil) },
	} {
		s := newScript()
		s.now = mirrorCreated
		move(s)
		var got *kerr.Error
		s.coordinator.CommitMirrored(s.now, offsets.MirroredGroup{
			ID: "g", Since: mirrorCreated, Version: 1,
			Offsets: []offsets.MirroredOffset{{Topic: "t", Offset: 9}, {Topic: "u", Offset: 7}},
		}, func(err *kerr.Error) { got = err })
		s.flushWrites()
		want := []offsets.LocalOffset{{Topic: "u", Offset: 7}}
		if name == "commit" {
			want = []offsets.LocalOffset{{Topic: "t", TopicID: s.topicID("t"), Offset: 1, Moved: true}, want[0]}
		}
		stored := s.coordinator.LocalOffsets("g", mirrorCreated, func(string) bool { return true })
		if got != kerr.NonEmptyGroup || !slices.Equal(stored, want) {
			t.Errorf("%s: got %+v, %v; want %+v and NON_EMPTY_GROUP", name, stored, got, want)
		}
	}
}
