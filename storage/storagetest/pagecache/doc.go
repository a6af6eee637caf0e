// Package pagecache skips tests that need control over the page cache if the temporary directory
// does not offer it. For example, many Linux distributions mount /tmp as tmpfs, whose files exist
// only in that cache.
//
// The functions probe the behavior instead of the file system type. Both tmpfs and ext4 with
// data=journal accept O_DIRECT, but still cache the data.
package pagecache
