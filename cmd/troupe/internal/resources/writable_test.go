//go:build unix

package resources

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestCheckWritable(t *testing.T) {
	chown := fmt.Sprintf("'chown -R %d:%d'", os.Getuid(), os.Getgid())
	checkError(t, explainAccess("/a/b", "/a", syscall.EACCES), chown)
	checkError(t, explainAccess("/a/b", "/a", syscall.EROFS), "ReadWritePaths")

	dir := t.TempDir()
	checkError(t, CheckWritable(filepath.Join(dir, "new")), "")
	if err := os.Mkdir(filepath.Join(dir, "store"), 0o500); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() != 0 { // Permissions do not restrict root.
		checkError(t, CheckWritable(dir), chown)
	}
}
