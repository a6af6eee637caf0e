package replicamgr

import "testing"

// What a node reads again after it was killed does not grow with its partitions, up to a thousand.
func TestReplicasShareWhatIsReplayed(t *testing.T) {
	for replicas, want := range map[int64]uint64{0: 1 << 20, 128: 1 << 20, 512: 256 << 10, 1024: 128 << 10, 50_000: 128 << 10} {
		if got := checkpointBytes(replicas); got != want {
			t.Errorf("each of %d replicas has a checkpoint after %d bytes, want %d", replicas, got, want)
		}
	}
}
