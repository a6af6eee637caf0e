package files

import (
	"cmp"
	"fmt"

	"golang.org/x/sys/unix"
)

// blockBytes returns the unit of the block counts in fs. Bsize is the preferred transfer size,
// which is 256 times larger on virtiofs. A FUSE file system may omit Frsize.
func blockBytes(fs *unix.Statfs_t) int64 { return int64(cmp.Or(fs.Frsize, fs.Bsize)) }

// unsupportedFileSystems names common file systems by their type in statfs(2).
var unsupportedFileSystems = map[uint32]string{
	unix.BTRFS_SUPER_MAGIC:     "Btrfs",
	unix.CEPH_SUPER_MAGIC:      "CephFS",
	unix.FUSE_SUPER_MAGIC:      "FUSE",
	unix.NFS_SUPER_MAGIC:       "NFS",
	unix.OVERLAYFS_SUPER_MAGIC: "overlayfs",
	unix.SMB2_SUPER_MAGIC:      "SMB",
	unix.TMPFS_MAGIC:           "tmpfs",
	0x2fc12fc1:                 "ZFS",
}

// UnsupportedFileSystem returns the name of dir's file system, or "" if it is unknown or supported
// for production. See storage.SupportedFileSystems.
func UnsupportedFileSystem(dir string) string {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC {
		return ""
	}
	return cmp.Or(unsupportedFileSystems[uint32(fs.Type)], fmt.Sprintf("type %#x", uint32(fs.Type)))
}
