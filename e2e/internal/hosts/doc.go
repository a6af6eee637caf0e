// Package hosts emulates machines for fault injection tests. Each Host is a network namespace with
// an optional Disk. The test process forwards all packets between hosts, so it can block, drop,
// delay, limit and count the traffic in either direction. TCP runs end to end, so its windows and
// congestion control are real. Disks can stall, fill up or lose unsynced data.
//
// The package requires root, /dev/net/tun and, for disks, mkfs and loop devices (see
// CheckPrerequisites). Hosts are destroyed when the process exits.
package hosts
