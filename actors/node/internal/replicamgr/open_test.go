package replicamgr

import "testing"

// The total replay after a crash is bounded for up to 1,024 replicas.
func TestCheckpointBytes(t *testing.T) {
	for replicas, want := range map[int64]uint64{
		0: 1 << 20, 128: 1 << 20, 512: 256 << 10, 1024: 128 << 10, 50_000: 128 << 10,
	} {
		if got := checkpointBytes(replicas); got != want {
			t.Errorf("checkpointBytes(%d) = %d, want %d", replicas, got, want)
		}
	}
}
