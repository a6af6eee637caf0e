package clusterhealth

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// advertisedListeners combines a node's registered listeners with their reported protocols.
func advertisedListeners(n *metadata.Node, r Report) (all []Listener) {
	for _, l := range n.Listeners {
		all = append(all, Listener{
			Name: l.Name, Address: listenerAddress(l), TLS: slices.Contains(r.TLSListeners, l.Name),
		})
	}
	return all
}

// advertisers holds the live nodes that advertise each client address, sorted by ID.
type advertisers map[string][]*metadata.Node

// assessListeners returns a problem for each client address that several live nodes advertise. It
// ignores nodes that are down, because a replacement can reuse the address of a failed node.
func (snap Snapshot) assessListeners() (problems []Problem) {
	byAddress := advertisers{}
	for _, id := range slices.Sorted(maps.Keys(snap.Image.Nodes)) {
		if !snap.Alive(id) {
			continue
		}
		n := snap.Image.Nodes[id]
		for _, l := range n.Listeners {
			byAddress.add(listenerAddress(l), n)
		}
	}

	for _, address := range slices.Sorted(maps.Keys(byAddress)) {
		nodes := byAddress[address]
		if len(nodes) < 2 {
			continue
		}

		listener := listenerAt(nodes[0], address)
		var ids []metadata.NodeID
		for _, n := range nodes {
			ids = append(ids, n.ID)
		}
		reason := fmt.Sprintf("nodes %v advertise the same address %s (listener %s)", ids, address, listener.Name)

		// An additional listener can have one address on purpose, such as a load balancer or
		// localhost. A mistake looks the same, so it is still listed.
		if snap.isSharedByAll(listener) && !slices.ContainsFunc(nodes, snap.hasOnlySharedListeners) {
			reason += "; its clients reach only one node, so they cannot use partitions led by the others"
			problems = append(problems, Problem{Kind: SharedListener, Node: -1, Reason: reason})
			continue
		}
		problems = append(problems, Problem{Kind: DuplicateAddress, Node: likelyCopy(nodes, listener), Reason: reason})
	}
	return problems
}

func (a advertisers) add(address string, n *metadata.Node) {
	if !slices.Contains(a[address], n) {
		a[address] = append(a[address], n)
	}
}

// isSharedByAll reports whether several nodes have a listener with the name of l, and all of them
// advertise its address. Nodes that are down count, so that a restart does not change the result.
func (snap Snapshot) isSharedByAll(l metadata.Listener) bool {
	count := 0
	for _, n := range snap.Image.Nodes {
		for _, other := range n.Listeners {
			if other.Name != l.Name {
				continue
			}
			if listenerAddress(other) != listenerAddress(l) {
				return false
			}
			count++
		}
	}
	return count > 1
}

// hasOnlySharedListeners reports whether n has no listener that is meant to reach only n.
func (snap Snapshot) hasOnlySharedListeners(n *metadata.Node) bool {
	return !slices.ContainsFunc(n.Listeners, func(l metadata.Listener) bool { return !snap.isSharedByAll(l) })
}

func listenerAddress(l metadata.Listener) string {
	return net.JoinHostPort(strings.ToLower(l.Host), strconv.Itoa(int(l.Port)))
}

// listenerAt returns the listener of n that has the given address. It must exist.
func listenerAt(n *metadata.Node, address string) metadata.Listener {
	i := slices.IndexFunc(n.Listeners, func(l metadata.Listener) bool { return listenerAddress(l) == address })
	return n.Listeners[i]
}

// likelyCopy returns the node that most likely copied the listener from another: the last node that
// its peers reach at a different host, or else the last node.
func likelyCopy(nodes []*metadata.Node, l metadata.Listener) metadata.NodeID {
	for _, n := range slices.Backward(nodes) {
		host, _, err := net.SplitHostPort(n.Control)
		if err == nil && !strings.EqualFold(host, l.Host) {
			return n.ID
		}
	}
	return nodes[len(nodes)-1].ID
}
