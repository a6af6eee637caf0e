package adminclient

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestResolveClampsToLogBounds(t *testing.T) {
	b := Bounds{
		Starts: kadm.ListedOffsets{"t": {0: {Offset: 10}, 1: {Offset: 10}}},
		Ends:   kadm.ListedOffsets{"t": {0: {Offset: 20}}},
	}
	for p, want := range map[Position]int64{
		{}: 10, {FromStart, 3}: 13, {FromStart, math.MaxInt64}: 20, {FromEnd, 0}: 20, {FromEnd, -3}: 17,
		{FromEnd, math.MinInt64}: 10, {AtOffset, -1}: 10, {AtOffset, 15}: 15, {AtOffset, 99}: 20,
	} {
		got, err := Client{}.Resolve(t.Context(), p, b)
		if err != nil || len(got) != 2 || got[0].Offset != want || got[0].Err != nil || got[1].Err == nil {
			t.Errorf("%v: got %+v and %v, want offset %d and an error for the missing end", p, got, err, want)
		}
	}
}

// The zero Client would panic if it sent a request.
func TestApplyResetCommitsNothingAfterAProblem(t *testing.T) {
	active, failed := &Group{Members: make([]Member, 1)}, ResetPlan{{}, {Target: Target{Err: kerr.LeaderNotAvailable}}}
	if err := (Client{}).ApplyReset(t.Context(), active, ResetPlan{{}}); !errors.Is(err, ErrGroupActive) {
		t.Errorf("group with a member: got %v", err)
	}
	if err := (Client{}).ApplyReset(t.Context(), &Group{}, failed); !errors.Is(err, kerr.LeaderNotAvailable) {
		t.Errorf("plan with an unavailable partition: got %v", err)
	}
}

func TestProgressMergesOffsetsAndAssignments(t *testing.T) {
	g := Group{Members: []Member{
		{ID: "x", Assigned: kadm.TopicsSet{"b": {0: {}, 1: {}}}}, {ID: "y", Assigned: kadm.TopicsSet{"b": {1: {}}}},
	}}
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "b", At: 7, LeaderEpoch: 2}})
	g.Committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "a", At: 3}, Err: kerr.UnstableOffsetCommit})
	want := []Progress{{"a", 0, -1, -1, ""}, {"b", 0, 7, 2, "x"}, {"b", 1, -1, -1, "x, y"}}
	if got := g.Progress(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
