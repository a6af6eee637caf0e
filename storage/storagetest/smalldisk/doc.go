// Package smalldisk provides file systems that tests can fill completely. It requires Linux and root.
package smalldisk
