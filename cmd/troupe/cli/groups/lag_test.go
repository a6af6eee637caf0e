package groups

import "testing"

// The start and end offsets come from separate requests, so a leader change can fail only one.
func TestTimeLagSkipsPartitionWithoutStartOffset(t *testing.T) {
	rows := []LagRow{{Topic: "orders", Committed: new(int64(3)), End: new(int64(5)), Lag: new(int64(2))}}
	if err := AddTimeLag(t.Context(), nil, rows); err != nil {
		t.Fatal(err)
	}
	if got := rows[0].LagSeconds; got != nil {
		t.Errorf("time lag = %v, want unknown", *got)
	}
}
