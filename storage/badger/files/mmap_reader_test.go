package files

import (
	"math"
	"testing"
)

// The sampling rate is unaffected by counter overflow.
func TestResidencySamplerWrapsAround(t *testing.T) {
	for _, before := range []uint32{0, math.MaxInt32, math.MaxUint32} {
		d, checked := ResidencySampler{}, 0
		d.reads.Store(before)
		for range residencyCheckInterval {
			if d.shouldCheck() {
				checked++
			}
		}
		if checked != 1 {
			t.Errorf("after %d reads, %d of %d checked residency, want 1", before, checked, residencyCheckInterval)
		}
	}
}
