package hosts

import "time"

// Clients is the host number of the test process. Other hosts start at 1.
const Clients = 0

// Path is one direction between two hosts, or between two sites if Options.Sites groups the hosts.
type Path struct{ From, To int }

// Rate is a bandwidth in bits per second, including the IP and TCP headers.
type Rate int64

// Units of a Rate.
const (
	Kbit Rate = 1000
	Mbit      = 1000 * Kbit
)

// A full packet has the size of an Ethernet frame's payload. Its TCP header has the timestamp
// option.
const (
	mtu            = 1500
	segmentPayload = mtu - 52
)

// Goodput returns the bytes per second that TCP can deliver at this rate.
func (r Rate) Goodput() float64 { return float64(r) / 8 * segmentPayload / mtu }

// transmissionTime returns the time for which a number of bytes occupies a link.
func (r Rate) transmissionTime(bytes int) time.Duration {
	return time.Duration(bytes) * 8 * time.Second / time.Duration(r)
}

// Link configures a path. The zero value delivers all packets immediately.
type Link struct {
	Cut   bool    // drops all packets
	Reset bool    // resets each TCP connection at both ends when it sends a packet
	Loss  float64 // fraction of packets dropped

	// Delay is the latency of each packet; order is preserved. To measure throughput, set it before
	// the connections open, because TCP remembers their shortest round trip.
	Delay time.Duration
	// Rate limits the bandwidth; 0 is unlimited. Packets wait in a queue that holds the data of one
	// round trip, but at least minQueueTime. A full queue drops new packets, as in a router.
	Rate Rate
}

const minQueueTime = 20 * time.Millisecond

// queueTime returns the maximum time that a packet waits for earlier packets to be transmitted.
func (l Link) queueTime() time.Duration { return max(2*l.Delay, minQueueTime) }

// Mesh returns a configuration that applies link in both directions between all pairs of sites.
func Mesh(link Link, sites ...int) map[Path]Link {
	links := map[Path]Link{}
	for _, from := range sites {
		for _, to := range sites {
			if from != to {
				links[Path{From: from, To: to}] = link
			}
		}
	}
	return links
}

// Traffic holds the cumulative counters of a path.
type Traffic struct {
	Bytes   int64 // accepted for delivery, including the IP and TCP headers
	Dropped int64 // packets; a bundle of TCP segments counts as one
}
