// Package resources checks that the machine or container provides the memory, disk space and
// permissions that a node requires.
package resources

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// CheckMemory returns an error if the memory budget exceeds limit. Both are in bytes. A limit of 0
// is unknown.
func CheckMemory(budget, limit int64) error {
	if limit == 0 || budget <= limit {
		return nil
	}
	return fmt.Errorf("the memory limit of this machine or container is %d MiB, but the memory budget requires at "+
		"least %d MiB: raise the limit, or lower the memory setting if you have set it", limit>>20, ceilMiB(budget))
}

// CheckVolume returns an error if the file system of dir is so small that no deletion would let a
// node resume writes. reserve is disk.free.min.bytes and ballast is disk.ballast.bytes. dir need
// not exist.
func CheckVolume(dir string, reserve, ballast int64) error {
	return checkVolumeSize(dir, files.DiskSpace(existingAncestor(dir)).Total, reserve, ballast)
}

func checkVolumeSize(dir string, total, reserve, ballast int64) error {
	required := diskspace.Watermarks{FreeBytes: reserve}.ResumeThreshold(total) + ballast
	if total == 0 || total >= required {
		return nil
	}
	return fmt.Errorf("data.dir: the file system of %s has %d MiB, but a node that keeps %d MiB free requires at "+
		"least %d MiB: use a larger volume, or lower disk.free.min.bytes (TROUPE_DISK_FREE_MIN_BYTES)",
		dir, total>>20, reserve>>20, ceilMiB(required))
}

func ceilMiB(bytes int64) int64 { return (bytes-1)>>20 + 1 }

// existingAncestor returns the longest prefix of path that this process can look up.
func existingAncestor(path string) string {
	for {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}
