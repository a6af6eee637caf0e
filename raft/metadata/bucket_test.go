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

	// Record one point more than the limit, each of them twice.
	for i := range 2 * (maxRecordedPoints + 1) {
		h.mustApply(Command{UpdateBucket: &UpdateBucket{Point: strconv.Itoa(i / 2)}})
	}

	bucket := mustRestore(t, h.m.Snapshot()).Image().Bucket
	if bucket.Claim.Sequence != 1 {
		t.Errorf("got claim sequence %v, want 1", bucket.Claim.Sequence)
	}
	if got := len(bucket.Points); got != maxRecordedPoints {
		t.Fatalf("got point count %v, want %v", got, maxRecordedPoints)
	}
	if got := bucket.Points[0]; got != "1" {
		t.Errorf("got oldest point %q, want %q", got, "1")
	}
}

func TestDeletedTopicIsRecordedUntilSwept(t *testing.T) {
	h := newFixture(t, 1)
	claim := func(id string, sequence uint64) BucketState {
		update := &UpdateBucket{Claim: BucketClaim{OwnerID: id, Sequence: sequence}}
		return h.mustApply(Command{UpdateBucket: update}).Bucket
	}

	// The second claim with the same sequence is stale.
	claim("cluster", 1)
	bucket := claim("concurrent", 1)
	if bucket.Claim.OwnerID != "cluster" {
		t.Errorf("got owner %q, want %q", bucket.Claim.OwnerID, "cluster")
	}
	if bucket.FormerOwnerIDs != nil {
		t.Errorf("got former owners %+v, want nil", bucket.FormerOwnerIDs)
	}

	// Only a topic that was tiered at some time can have objects to sweep.
	h.mustApply(createTopicWith(2, nil))
	h.mustApply(alterTopic(1, "remote.storage.enable=true"))
	h.mustApply(alterTopic(1, "remote.storage.enable=false"))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{1}}})
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{2}}}) // was never tiered
	if got := claim("cluster", 2).DeletedTopics; !slices.Equal(got, []TopicID{{1}}) {
		t.Errorf("got deleted topics %v, want only %v", got, TopicID{1})
	}

	image := h.mustApply(Command{UpdateBucket: &UpdateBucket{SweptTopics: []TopicID{{1}}}})
	if got := image.Bucket.DeletedTopics; len(got) > 0 {
		t.Errorf("got deleted topics %v after the sweep, want none", got)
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
	h := newFixture(t, 1)
	tiered := map[string]string{"remote.storage.enable": "true"}
	h.mustApply(Command{UpdateBucket: &UpdateBucket{Claim: BucketClaim{OwnerID: "cluster", Sequence: 1}}})
	h.m.image.Bucket.DeletedTopics = make([]TopicID, maxDeletedTopics-1)
	h.mustApply(createTopicWith(2, tiered))
	h.mustApply(createTopicWith(3, tiered))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{2}}})

	// While the list is full, no topic can become tiered. Other changes are still accepted.
	h.mustReject(createTopicWith(4, tiered))
	h.mustReject(alterTopic(1, "remote.storage.enable=true"))
	h.mustApply(createTopicWith(5, nil))
	h.mustApply(alterTopic(3, "retention.ms=1"))
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{3}}})

	// A sweep lifts the restriction.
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
		{setting: "remote.log.delete.on.disable=true"},
		{setting: "remote.storage.enable=true"},
		{setting: "remote.storage.enable=false", deletes: true},
		{setting: "retention.ms=1"},
		{setting: "remote.storage.enable=true"},
		{setting: "remote.storage.enable=false", deletes: true},
		{setting: "remote.log.delete.on.disable=false"},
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
