//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Need fails the test if this machine cannot create hosts. Tests that call it belong in files with
// the "root" build tag.
func Need(t testing.TB) {
	t.Helper()
	if err := Missing(); err != nil {
		t.Fatalf("cannot create test hosts and disks: %v", err)
	}
}

// Missing says what this machine lacks to make hosts, and how to get it.
func Missing() error {
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("it needs network namespaces and mounts: run as root"))
	}
	for _, device := range []string{"/dev/net/tun", "/dev/loop-control"} {
		if _, err := os.Stat(device); err != nil {
			errs = append(errs, fmt.Errorf("the kernel offers no %s: %w", device, err))
		}
	}
	for tool, pkg := range map[string]string{"mkfs.ext4": "e2fsprogs", "mount": "mount"} {
		if _, err := exec.LookPath(tool); err != nil {
			errs = append(errs, fmt.Errorf("%s is not installed: apt-get install -y %s", tool, pkg))
		}
	}
	return errors.Join(errs...)
}
