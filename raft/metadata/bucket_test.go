package metadata

import (
	"strconv"
	"testing"
)

func TestBucketStateIsBoundedAndPersisted(t *testing.T) {
	h := newFixtureWithMaxLevel(t, 1, Level8)
	mark := Command{UpdateBucket: &UpdateBucket{Marked: true}}
	if h.mustApply(setLevelCommand(Level7)).CheckCommandSupported(&mark) == nil {
		t.Error("UpdateBucket is accepted below level 8")
	}
	h.mustApply(setLevelCommand(Level8))
	h.mustApply(mark)
	for i := range 2 * (maxRecordedPoints + 1) {
		h.mustApply(Command{UpdateBucket: &UpdateBucket{Point: strconv.Itoa(i / 2)}})
	}
	reloaded := NewMachine()
	if err := reloaded.Restore(h.m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if got := reloaded.Image().Bucket; !got.Marked || len(got.Points) != maxRecordedPoints || got.Points[0] != "1" {
		t.Errorf("got %+v, want a marked bucket and all points except the first", got)
	}
}
