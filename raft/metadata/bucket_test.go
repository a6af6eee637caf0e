package metadata

import (
	"slices"
	"strconv"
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
	h.mustApply(Command{DeleteTopic: &DeleteTopic{ID: TopicID{1}}})
	if got := claim("cluster", 2).DeletedTopics; !slices.Equal(got, []TopicID{{1}}) {
		t.Errorf("deleted topics = %v", got)
	}
	image := h.mustApply(Command{UpdateBucket: &UpdateBucket{SweptTopics: []TopicID{{1}}}})
	if got := image.Bucket.DeletedTopics; len(got) > 0 {
		t.Errorf("deleted topics after the sweep = %v", got)
	}
}
