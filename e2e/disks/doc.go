// Package disks tests storage durability under write errors, power loss and failing system calls.
package disks
