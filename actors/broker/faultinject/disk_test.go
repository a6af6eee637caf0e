package faultinject

import (
	"testing"

	"github.com/troupe-mq/troupe/storage/memory"
)

// Admission control reads DiskSpace, while metrics and the status read Usage.
func TestDiskFullAffectsAllFreeSpaceReports(t *testing.T) {
	s := faultyMemoryStore{memory.New(), &Faults{}}
	s.SetCapacity(1 << 20)
	for _, full := range []bool{true, false} {
		s.faults.SetDiskFull(full)
		if space, usage := s.DiskSpace().Free, s.Usage().Free; space != usage || (usage == 0) != full {
			t.Errorf("full=%t: got %d free bytes from DiskSpace and %d from Usage", full, space, usage)
		}
	}
}
