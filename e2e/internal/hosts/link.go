package hosts

import "time"

// Clients is the host number of the test process. Other hosts start at 1.
const Clients = 0

// Path is one direction between two hosts.
type Path struct{ From, To int }

// Link configures the faults on a path. The zero value delivers all packets.
type Link struct {
	Cut   bool
	Loss  float64       // fraction of packets dropped
	Delay time.Duration // per-packet latency; order is preserved
}
