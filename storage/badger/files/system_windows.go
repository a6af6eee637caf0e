package files

import (
	"errors"
	"os"

	"github.com/troupe-mq/troupe/storage"
)

// The store renames, cuts off and deletes files that are open or mapped, and syncs directories:
// Windows has none of that. This file lets programs be built there that open no store (ADR 61).
var errWindows = errors.New("nodes keep their data on Linux and macOS only: on Windows run them in WSL 2 or in a container (docs/operate/installing.md)")

// Supported returns why no store can be kept in the files of this operating system.
func Supported() error { return errWindows }

// Lock takes no directory here.
func Lock(string, bool) (release func() error, err error) { return nil, errWindows }

// Room is not known here.
func Room(string) storage.DiskSpace { return storage.DiskSpace{} }

// DescriptorLimit is 0: there is none here.
func DescriptorLimit() int { return 0 }

func nextDescriptor() (int, error) { return 0, errWindows }

func occupied(string) int64 { return 0 }

func nextData(*os.File, int64) (int64, error) { return 0, errWindows }
