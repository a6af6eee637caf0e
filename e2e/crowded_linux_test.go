//go:build root

package e2e

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
)

// A local cluster needs room on the disk, not a share of it: it takes writes on a large one that
// others have filled to 97 %, also after it was told for a while that there is none.
func TestLocalClusterOnACrowdedDisk(t *testing.T) {
	hosts.Require(t)
	const size, reserved, free = 100 << 30, 5 << 30, 3 << 30 // ext4 keeps a twentieth for root
	disk := hosts.NewStandaloneDisk(t, "ext4", size)         // none of it is written
	if err := disk.Fill(reserved + free); err != nil {
		t.Fatal(err)
	}
	s := suffers(t, "--nodes", "1", "--topic", "orders:1", "--data", disk.Dir)
	s.post("/disk?node=1&full=true", 204)
	s.post("/disk?node=1&full=false", 204)
	if _, err := s.produces(time.Minute); err != nil {
		t.Error(err)
	}
}
