//go:build root

package e2e

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A development cluster requires an absolute amount of free space, not a percentage. It accepts
// writes on a large disk that is 97% full, including after an injected disk-full fault.
func TestLocalClusterOnNearlyFullDisk(t *testing.T) {
	hosts.Require(t)
	t.Parallel()

	const size, reserved, free = 100 << 30, 5 << 30, 3 << 30 // ext4 reserves 5% for root.
	disk := hosts.NewStandaloneDisk(t, "ext4", size)         // The image is sparse.
	if err := disk.Fill(reserved + free); err != nil {
		t.Fatal(err)
	}
	s := startDevCluster(t, "--nodes", "1", "--topic", "orders:1", "--data", disk.Dir)

	s.post("/disk?node=1&full=true", 204)
	s.post("/disk?node=1&full=false", 204)

	if _, err := s.produceOne(polltest.HangTimeout); err != nil {
		t.Errorf("produce after the disk-full fault ended: %v", err)
	}
}
