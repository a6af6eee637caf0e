package metadata

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestBucketStateIsBoundedAndPersisted(t *testing.T) {
	h := newFixture(t, 1)
	mark := Command{UpdateBucket: &UpdateBucket{Claim: BucketClaim{OwnerID: "cluster", Sequence: 1}}}
	h.mustApply(mark)
	for i := range 2 * (maxRecordedPoints + 1) {
		h.mustApply(Command{UpdateBucket: &UpdateBucket{Point: strconv.Itoa(i / 2)}})
	}
	reloaded := NewMachine()
	if err := reloaded.Restore(h.m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	got := reloaded.Image().Bucket
	if got.Claim.Sequence != 1 || len(got.Points) != maxRecordedPoints || got.Points[0] != "1" {
		t.Errorf("got %+v, want a claim and all points except the first", got)
	}
}

func TestDeletedTopicIsRecordedUntilSwept(t *testing.T) {
	h := newFixture(t, 1)
	claim := func(id string, sequence uint64) BucketState {
		update := &UpdateBucket{Claim: BucketClaim{OwnerID: id, Sequence: sequence}}
		return h.mustApply(Command{UpdateBucket: update}).Bucket
	}
	claim("cluster", 1)
	if got := claim("concurrent", 1); got.Claim.OwnerID != "cluster" || got.FormerOwnerIDs != nil {
		t.Errorf("a stale claim was applied: %+v", got)
	}
	h.mustApply(createTopicWith(2, nil))
	h.mustApply(alterTopic(1, "remote.storage.enable=true"))
	h.mustApply(alterTopic(1, "remote.storage.enable=false"))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{1}}})
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{2}}}) // was never tiered
	if got := claim("cluster", 2).DeletedTopics; !slices.Equal(got, []TopicID{{1}}) {
		t.Errorf("deleted topics = %v", got)
	}
	image := h.mustApply(Command{UpdateBucket: &UpdateBucket{SweptTopics: []TopicID{{1}}}})
	if got := image.Bucket.DeletedTopics; len(got) > 0 {
		t.Errorf("deleted topics after the sweep = %v", got)
	}
}

func createTopicWith(id byte, configs map[string]string) Command {
	return Command{CreateTopic: &CreateTopic{
		Name: strconv.Itoa(int(id)), ID: TopicID{id}, Placement: [][]NodeID{{1}}, Configs: configs,
	}}
}

func alterTopic(id byte, setting string) Command {
	name, value, _ := strings.Cut(setting, "=")
	return Command{AlterConfigs: &AlterConfigs{Topic: &TopicID{id}, Set: map[string]*string{name: &value}}}
}

func TestDeletedTopicsAreBounded(t *testing.T) {
	h, tiered := newFixture(t, 1), map[string]string{"remote.storage.enable": "true"}
	h.mustApply(Command{UpdateBucket: &UpdateBucket{Claim: BucketClaim{OwnerID: "cluster", Sequence: 1}}})
	h.m.image.Bucket.DeletedTopics = make([]TopicID, maxDeletedTopics-1)
	h.mustApply(createTopicWith(2, tiered))
	h.mustApply(createTopicWith(3, tiered))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{2}}})
	if h.apply(createTopicWith(4, tiered)).Err == nil || h.apply(alterTopic(1, "remote.storage.enable=true")).Err == nil {
		t.Error("a topic became tiered although the list is full")
	}
	h.mustApply(createTopicWith(5, nil))
	h.mustApply(alterTopic(3, "retention.ms=1"))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{3}}})
	h.mustApply(Command{UpdateBucket: &UpdateBucket{SweptTopics: []TopicID{{2}, {3}}}})
	h.mustApply(createTopicWith(4, tiered))
}

func TestRemoteDeletionOutlivesSettings(t *testing.T) {
	h := newFixture(t, 1)
	var want uint64
	for _, step := range []struct {
		setting string
		deletes bool
	}{
		{"remote.log.delete.on.disable=true", false}, {"remote.storage.enable=true", false},
		{"remote.storage.enable=false", true}, {"retention.ms=1", false}, {"remote.storage.enable=true", false},
		{"remote.storage.enable=false", true}, {"remote.log.delete.on.disable=false", false},
	} {
		image := h.mustApply(alterTopic(1, step.setting))
		if step.deletes {
			want = image.Index
		}
		if got := image.Topics["t"].RemoteDeletedAt; got != want {
			t.Errorf("after %s: RemoteDeletedAt = %d, want %d", step.setting, got, want)
		}
	}
}
