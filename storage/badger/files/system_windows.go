package files

import (
	"errors"
	"os"

	"github.com/troupe-mq/troupe/storage"
)

// Windows cannot sync directories, or rename, truncate and delete open or mapped files, as the
// store requires. These stubs allow building programs that do not open a store (ADR 7).
var errWindows = errors.New("disk storage is supported on Linux and macOS only: on Windows, run nodes in WSL 2 or " +
	"in a container (docs/guides/installation.md)")

// CheckPlatform always returns an error on Windows.
func CheckPlatform() error { return errWindows }

// Lock is unsupported on Windows.
func Lock(string, bool) (release func() error, err error) { return nil, errWindows }

// DiskSpace returns the zero value (unknown) on Windows.
func DiskSpace(string) storage.DiskSpace { return storage.DiskSpace{} }

// DescriptorLimit returns 0 (unlimited) on Windows.
func DescriptorLimit() int { return 0 }

func nextDescriptor() (int, error) { return 0, errWindows }

// AllocatedBytes returns 0 on Windows.
func AllocatedBytes(string) int64 { return 0 }

func nextData(*os.File, int64) (int64, error) { return 0, errWindows }
