// Package hosts emulates machines for fault injection tests. Each Host is a network namespace with
// an optional Disk. The test process forwards all packets between hosts, so it can block, drop or
// delay traffic in either direction. Disks can stall, fill up or lose unsynced data.
//
// The package requires root, /dev/net/tun and, for disks, mkfs and loop devices (see
// CheckPrerequisites). Hosts are destroyed when the process exits.
package hosts
