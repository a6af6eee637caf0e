package extent

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// The child repeats another test, as if its file system did not support O_DIRECT.
func TestColdAppendFallsBackAfterRejectedOpen(t *testing.T) {
	if os.Getpagesize() > blockBytes {
		t.Skip("direct I/O is not attempted with pages larger than a block")
	}

	var output bytes.Buffer
	child := exec.Command(os.Args[0], "-test.run=^TestAppendMixesColdAndOtherExtents$")
	child.Stdout = &output
	child.Stderr = &output

	var rejected atomic.Bool
	err := syscallfault.Start(child, func(call syscallfault.Call) unix.Errno {
		if call.Name != "open" || !call.Direct {
			return 0
		}
		rejected.Store(true)
		return unix.EINVAL
	})
	if errors.Is(err, syscallfault.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}

	if err := child.Wait(); err != nil {
		t.Errorf("appending without direct I/O failed: %v\n%s", err, &output)
	}
	if !rejected.Load() {
		t.Error("the child opened no file with O_DIRECT")
	}
}
