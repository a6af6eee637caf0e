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

func TestMirrorLifeCycle(t *testing.T) {
	h := newFixture(t, 1)
	create := Command{AlterMirror: &AlterMirror{Name: "m", Create: sampleMirror()}}
	m := h.mustApply(create).Mirrors["m"]
	h.mustReject(create)
	if text := fmt.Sprintf("%+v", m); strings.Contains(text, "secret") {
		t.Errorf("formatting discloses credentials: %s", text)
	}
	alter := func(c AlterMirror) Command {
		c.Name, c.ID = "m", m.ID
		return Command{AlterMirror: &c}
	}
	placement, link := [][]NodeID{{1}}, &TopicMirror{Name: "m"}
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "u", ID: TopicID{2}, Placement: placement, Mirror: link}})
	running := h.mustApply(alter(AlterMirror{Attach: &AttachTopic{ID: h.partition().TopicID, Shared: []int64{5}}}))
	restored := NewMachine()
	if err := restored.Restore(h.m.Snapshot()); err != nil || !restored.Image().Equal(running) {
		t.Errorf("the snapshot does not restore the image: %v", err)
	}
	h.mustReject(Command{AlterMirror: &AlterMirror{Name: "m", ID: m.ID + 1, State: MirrorPaused}})
	h.mustReject(alter(AlterMirror{Delete: true}))
	h.mustReject(alter(AlterMirror{State: MirrorPromoted}))

	h.mustApply(alter(AlterMirror{State: MirrorPromoting}))
	grow := Command{CreatePartitions: &CreatePartitions{ID: TopicID{2}, From: 1, Placement: placement}}
	h.mustReject(grow)
	h.mustReject(Command{CreateTopic: &CreateTopic{Name: "v", ID: TopicID{3}, Placement: placement, Mirror: link}})
	h.mustReject(alter(AlterMirror{State: MirrorRunning}))

	h.mustApply(alter(AlterMirror{State: MirrorPromoted}))
	h.mustApply(grow)
	promoted := h.mustApply(alter(AlterMirror{State: MirrorPromoting}))
	for _, name := range []string{"t", "u"} {
		if acceptsProduce(running, name) || !acceptsProduce(promoted, name) {
			t.Errorf("topic %s must be writable only after promotion", name)
		}
	}
	if promoted.Mirrors["m"].State != MirrorPromoted || bytes.Contains(h.m.Snapshot(), []byte("secret-")) {
		t.Errorf("want a promoted mirror without credentials, got %s", h.m.Snapshot())
	}
	if i := h.mustApply(alter(AlterMirror{Delete: true})); i.Mirrors != nil || i.Topics["u"].Mirror != nil {
		t.Error("the deleted mirror is still referenced")
	}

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
	h.mustReject(alter(AlterMirror{Promote: []TopicID{first, h.partition().TopicID}})) // not in the mirror
	promoting := h.mustApply(alter(AlterMirror{Promote: []TopicID{first}}))
	h.mustReject(grow(first))
	h.mustReject(alter(AlterMirror{Recopy: &RecopyPartition{RaftGroup: promoting.Partition("first", 0).RaftGroup}}))
	h.mustApply(grow(second))
	released := h.mustApply(alter(AlterMirror{Release: []TopicID{first, second}}))
	if acceptsProduce(promoting, "first") || !acceptsProduce(released, "first") ||
		acceptsProduce(released, "second") || released.Mirrors["m"].State != MirrorRunning {
		t.Errorf("only the promoted topic must be writable, after its release: %s", h.m.Snapshot())
	}
	h.mustReject(alter(AlterMirror{Delete: true}))
	h.mustReject(alter(AlterMirror{Attach: &AttachTopic{ID: first}}))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: first}})
	h.mustReject(create("first", TopicID{4}))
}
