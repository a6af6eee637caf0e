//go:build unix

package resources

import "golang.org/x/sys/unix"

func checkAccess(dir string) error {
	return unix.Access(dir+"/", unix.W_OK|unix.X_OK) // With the slash, a regular file causes ENOTDIR.
}
