package syscallfault

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// CheckSyncsAncestors verifies that create succeeds only if it has synced the ancestors of a new
// directory, or they cannot be synced. It reruns t, which must be a top-level test, in child
// processes.
func CheckSyncsAncestors(t *testing.T, create func(dir string) error) {
	const dirEnv = "TROUPE_NEW_DIRECTORY"
	if dir := os.Getenv(dirEnv); dir != "" {
		if err := create(dir); err != nil {
			t.Fatal(err)
		}
		return
	}

	for _, c := range []struct {
		ancestor string
		errno    unix.Errno
	}{{".", unix.EIO}, {"parent", unix.EIO}, {".", unix.EINVAL}} {
		base, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}

		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), dirEnv+"="+filepath.Join(base, "parent", "new"))
		err = Start(cmd, func(call Call) unix.Errno {
			if call == (Call{Name: "fsync", Path: filepath.Join(base, c.ancestor)}) {
				return c.errno
			}
			return 0
		})
		if errors.Is(err, ErrUnsupported) {
			t.Skip(err)
		} else if err != nil {
			t.Fatal(err)
		}

		wantFailure := c.errno == unix.EIO
		if err := cmd.Wait(); (err != nil) != wantFailure {
			t.Errorf("the sync of %q fails with %q: got result %v", c.ancestor, c.errno, err)
		}
	}
}
