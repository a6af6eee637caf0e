//go:build linux && root

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// After DisableSync, a power cut loses data that was fsynced.
func TestDisableSync(t *testing.T) {
	Require(t)
	h := New(t, Options{Hosts: 1, Disk: 512 << 20}).Host(1)
	for _, disabled := range []bool{false, true} {
		if disabled {
			if err := h.DisableSync(); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(h.Disk.Dir, fmt.Sprint("file", disabled))
		dd := exec.Command("dd", "if=/dev/urandom", "of="+path, "bs=64K", "count=4", "conv=fsync")
		if err := errors.Join(h.Do(dd.Start), dd.Wait(), h.Disk.CutPower(), h.Disk.Restore()); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if survived := err == nil && info.Size() == 4*64<<10; survived == disabled {
			t.Errorf("sync disabled: %t, file survived: %t; want opposite values", disabled, survived)
		}
	}
}
