package adminclient

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The zero Client would panic if it sent a request.
func TestTrimRejectsOffsetBeyondLogEndAndUnavailablePartition(t *testing.T) {
	b := Bounds{
		Starts: kadm.ListedOffsets{"t": {0: {Offset: 10}, 1: {Offset: 10}}},
		Ends:   kadm.ListedOffsets{"t": {0: {Offset: 20}, 1: {Offset: 19}}},
	}
	plan, err := Client{}.PlanTrim(t.Context(), Position{AtOffset, 20}, b)
	if err != nil || plan[0].Err != nil || plan[0].Offset != 20 || !errors.Is(plan[1].Err, ErrBeyondLogEnd) {
		t.Fatalf("got %+v and %v, want only partition 1 to be rejected", plan, err)
	}
	if err := (Client{}).ApplyTrim(t.Context(), plan); !errors.Is(err, ErrBeyondLogEnd) {
		t.Errorf("apply the rejected plan: got %v", err)
	}
	delete(b.Ends["t"], 1)
	if plan, err := (Client{}).PlanTrim(t.Context(), Position{From: FromEnd}, b); err == nil {
		t.Errorf("got %+v despite an unavailable partition", plan)
	}
}
