//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Require fails the test if this machine cannot create hosts. Tests that call it belong in files
// with the "root" build tag.
func Require(t testing.TB) {
	t.Helper()
	if err := CheckPrerequisites(); err != nil {
		t.Fatalf("cannot create test hosts and disks: %v", err)
	}
}

// CheckPrerequisites returns an error listing any missing privileges, devices and tools.
func CheckPrerequisites() error {
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("network namespaces and mounts require root"))
	}

	for _, device := range []string{"/dev/net/tun", "/dev/loop-control"} {
		if _, err := os.Stat(device); err != nil {
			errs = append(errs, fmt.Errorf("device %s is unavailable: %w", device, err))
		}
	}

	for tool, pkg := range map[string]string{"mkfs.ext4": "e2fsprogs", "mount": "mount"} {
		if _, err := exec.LookPath(tool); err != nil {
			errs = append(errs, fmt.Errorf("%s is not installed: apt-get install -y %s", tool, pkg))
		}
	}
	return errors.Join(errs...)
}
