package metadata

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func sampleMirror() *Mirror {
	return &Mirror{
		Created: 1, State: MirrorRunning, SourceClusterID: "other", CutOverTopics: []string{"earlier"},
		Source: MirrorSource{
			Brokers: []string{"h:1"}, TLS: true, SkipVerify: true, CA: "ca", Certificate: "cert", Key: "secret-key",
			Mechanism: "PLAIN", User: "u", Password: "secret-password", TokenAuth: true,
			TokenURL: "https://h/token", Scope: "s", Extensions: "a=b",
		},
		Options: MirrorOptions{
			Topics: ".*", ExcludeTopics: "x", Groups: "g", ExcludeGroups: "h", ACLs: true, FollowLogStart: true,
			BytesPerSecond: 2,
			SyncIntervalMS: 3, StartTimeMS: 4, ReplicationFactor: 5, TopicConfigs: map[string]string{"k": "v"},
		},
	}
}

func expectWritable(t *testing.T, image *Image, topic string, want bool) {
	t.Helper()
	if got := acceptsProduce(image, topic); got != want {
		t.Errorf("topic %s: got writable = %t, want %t", topic, got, want)
	}
}

func TestMirrorLifeCycle(t *testing.T) {
	h := newFixture(t, 1)
	create := Command{AlterMirror: &AlterMirror{Name: "m", Create: sampleMirror()}}
	m := h.mustApply(create).Mirrors["m"]
	h.mustReject(create)
	if text := fmt.Sprintf("%+v", m); strings.Contains(text, "secret") {
		t.Errorf("formatting discloses credentials: %s", text)
	}

	// The mirror creates topic u and attaches the existing topic t.
	alter := func(c AlterMirror) Command {
		c.Name, c.ID = "m", m.ID
		return Command{AlterMirror: &c}
	}
	placement, link := [][]NodeID{{1}}, &TopicMirror{Name: "m"}
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "u", ID: TopicID{2}, Placement: placement, Mirror: link}})
	running := h.mustApply(alter(AlterMirror{Attach: &AttachTopic{ID: h.partition().TopicID, Shared: []int64{5}}}))
	expectSameImage(t, mustRestore(t, h.m.Snapshot()), h.m)

	// A running mirror rejects another mirror's ID, deletion and promotion in a single step.
	h.mustReject(Command{AlterMirror: &AlterMirror{Name: "m", ID: m.ID + 1, State: MirrorPaused}})
	h.mustReject(alter(AlterMirror{Delete: true}))
	h.mustReject(alter(AlterMirror{State: MirrorPromoted}))

	// During promotion, the topics are frozen and the mirror cannot resume.
	h.mustApply(alter(AlterMirror{State: MirrorPromoting}))
	grow := Command{CreatePartitions: &CreatePartitions{ID: TopicID{2}, From: 1, Placement: placement}}
	h.mustReject(grow)
	h.mustReject(Command{CreateTopic: &CreateTopic{Name: "v", ID: TopicID{3}, Placement: placement, Mirror: link}})
	h.mustReject(alter(AlterMirror{State: MirrorRunning}))

	// Promotion is final. It makes the topics writable and erases the credentials.
	h.mustApply(alter(AlterMirror{State: MirrorPromoted}))
	h.mustApply(grow)
	promoted := h.mustApply(alter(AlterMirror{State: MirrorPromoting}))
	for _, name := range []string{"t", "u"} {
		expectWritable(t, running, name, false)
		expectWritable(t, promoted, name, true)
	}
	if got := promoted.Mirrors["m"].State; got != MirrorPromoted {
		t.Errorf("got mirror state %v, want %v", got, MirrorPromoted)
	}
	if snapshot := h.m.Snapshot(); bytes.Contains(snapshot, []byte("secret-")) {
		t.Errorf("got snapshot %s, want no credentials", snapshot)
	}

	deleted := h.mustApply(alter(AlterMirror{Delete: true}))
	if deleted.Mirrors != nil {
		t.Errorf("got mirrors %v after the deletion, want nil", deleted.Mirrors)
	}
	if got := deleted.Topics["u"].Mirror; got != nil {
		t.Errorf("topic u refers to the deleted mirror: got %+v, want nil", got)
	}

	// A new mirror can attach the promoted topic again.
	m = h.mustApply(create).Mirrors["m"]
	h.mustReject(alter(AlterMirror{Attach: &AttachTopic{ID: h.partition().TopicID}})) // reuses the cutover
	h.mustApply(alter(AlterMirror{Attach: &AttachTopic{ID: h.partition().TopicID, Cutover: 1}}))
}

func TestMirrorPromotionByTopic(t *testing.T) {
	h := newFixture(t, 1)
	m := h.mustApply(Command{AlterMirror: &AlterMirror{Name: "m", Create: sampleMirror()}}).Mirrors["m"]
	alter := func(c AlterMirror) Command {
		c.Name, c.ID = "m", m.ID
		return Command{AlterMirror: &c}
	}
	placement, first, second := [][]NodeID{{1}}, TopicID{2}, TopicID{3}
	create := func(name string, id TopicID) Command {
		return Command{
			CreateTopic: &CreateTopic{Name: name, ID: id, Placement: placement, Mirror: &TopicMirror{Name: "m"}},
		}
	}
	grow := func(id TopicID) Command {
		return Command{CreatePartitions: &CreatePartitions{ID: id, From: 1, Placement: placement}}
	}
	h.mustApply(create("first", first))
	h.mustApply(create("second", second))

	// Promotion freezes only the selected topic.
	h.mustReject(alter(AlterMirror{Promote: []TopicID{first, h.partition().TopicID}})) // not in the mirror
	promoting := h.mustApply(alter(AlterMirror{Promote: []TopicID{first}}))
	h.mustReject(grow(first))
	h.mustReject(alter(AlterMirror{Recopy: &RecopyPartition{RaftGroup: promoting.Partition("first", 0).RaftGroup}}))
	h.mustApply(grow(second))

	// Only the promoted topic becomes writable, and only after its release.
	released := h.mustApply(alter(AlterMirror{Release: []TopicID{first, second}}))
	expectWritable(t, promoting, "first", false)
	expectWritable(t, released, "first", true)
	expectWritable(t, released, "second", false)
	if got := released.Mirrors["m"].State; got != MirrorRunning {
		t.Errorf("got mirror state %v, want %v", got, MirrorRunning)
	}

	// The mirror still owns the second topic, and can never copy the first again.
	h.mustReject(alter(AlterMirror{Delete: true}))
	h.mustReject(alter(AlterMirror{Attach: &AttachTopic{ID: first}}))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: first}})
	h.mustReject(create("first", TopicID{4}))
}
