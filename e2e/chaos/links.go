package chaos

import (
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
)

// Packet loss and delay at fault strength 1.
const (
	maxPacketLoss  = 0.4
	maxPacketDelay = 300 * time.Millisecond
)

// Bandwidth at fault strengths 0 and 1. The workload needs a rate between them.
const (
	maxRate = 10 * hosts.Mbit
	minRate = 100 * hosts.Kbit
)

// links returns the affected network paths while the fault is active.
func (f Fault) links(nodes int) map[hosts.Path]hosts.Link {
	links := map[hosts.Path]hosts.Link{}
	for a := range nodes + 1 {
		for b := range nodes + 1 {
			if l := f.link(a, b); a != b && l != (hosts.Link{}) {
				links[hosts.Path{From: a, To: b}] = l
			}
		}
	}
	return links
}

// link returns the fault's effect on traffic from host a to host b.
func (f Fault) link(a, b int) hosts.Link {
	from, to := slices.Contains(f.Nodes, a), slices.Contains(f.Nodes, b)
	isClientPath := a == hosts.Clients || b == hosts.Clients

	switch {
	case f.blocksPath(from, to, isClientPath):
		return hosts.Link{Cut: true}
	case f.Kind == "lossy" && (from || to):
		return hosts.Link{Loss: f.Strength * maxPacketLoss}
	case f.Kind == "slow-net" && (from || to):
		return hosts.Link{Delay: time.Duration(f.Strength * float64(maxPacketDelay))}
	case f.Kind == "low-bandwidth" && (from || to):
		// The scale is logarithmic, so that both orders of magnitude are equally likely.
		return hosts.Link{Rate: maxRate / hosts.Rate(math.Pow(float64(maxRate/minRate), f.Strength))}
	}
	return hosts.Link{}
}

// blocksPath reports whether the fault blocks a path. from and to indicate which endpoints are
// fault targets, and client whether either is the client host.
func (f Fault) blocksPath(from, to, client bool) bool {
	switch f.Kind {
	case "isolate":
		return from != to
	case "power":
		return from || to
	case "partial":
		return from && to
	case "split", "flap":
		return from != to && !client
	case "split-all":
		return !client
	case "drop-inbound":
		return to && !client
	case "drop-outbound":
		return from && !client
	}
	return false
}

// mergeLinks combines concurrent faults using the most severe effect on each path.
func mergeLinks(all ...map[hosts.Path]hosts.Link) map[hosts.Path]hosts.Link {
	sum := map[hosts.Path]hosts.Link{}
	for _, links := range all {
		for p, l := range links {
			s := sum[p]
			sum[p] = hosts.Link{
				Cut:   s.Cut || l.Cut,
				Loss:  max(s.Loss, l.Loss),
				Delay: max(s.Delay, l.Delay),
				Rate:  lowerRate(s.Rate, l.Rate),
			}
		}
	}
	return sum
}

// lowerRate returns the stricter of two limits, where 0 is unlimited.
func lowerRate(a, b hosts.Rate) hosts.Rate {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// nodesWithoutQuorum returns the nodes with two-way connectivity to fewer than majority running
// nodes, including themselves.
func nodesWithoutQuorum(nodes, majority int, running func(node int) bool, links map[hosts.Path]hosts.Link) (cut []int) {
	connected := func(a, b int) bool {
		return !links[hosts.Path{From: a, To: b}].Cut && !links[hosts.Path{From: b, To: a}].Cut
	}

	for n := 1; n <= nodes; n++ {
		reached := 0
		for m := 1; m <= nodes; m++ {
			if running(m) && running(n) && (n == m || connected(n, m)) {
				reached++
			}
		}

		if reached < majority {
			cut = append(cut, n)
		}
	}
	return cut
}
