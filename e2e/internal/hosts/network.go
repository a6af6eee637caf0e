//go:build linux

package hosts

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Network forwards packets between hosts according to each path's current Link.
type Network struct {
	links atomic.Pointer[map[Path]Link]
	lost  sync.Map // Path to *atomic.Int64

	mu struct {
		sync.Mutex
		ports map[int]*port
	}
	done sync.WaitGroup
}

// port is a host's attachment to the network.
type port struct {
	host   int
	tun    *os.File
	delays map[int]chan<- delayedPacket // by receiver; owned by the forwarding goroutine
}

type delayedPacket struct {
	packet []byte
	due    time.Time
}

// maxDelayedPackets is the queue capacity per path. Excess packets are dropped, as in a switch.
const maxDelayedPackets = 4096

func newNetwork() *Network {
	n := &Network{}
	n.mu.ports = map[int]*port{}
	n.Apply(nil)
	return n
}

// Apply atomically replaces the fault configuration for all subsequent packets. Unlisted paths have
// no faults.
func (n *Network) Apply(links map[Path]Link) {
	links = maps.Clone(links)
	n.links.Store(&links)
}

// Lost returns the total number of packets dropped on a path.
func (n *Network) Lost(p Path) int64 {
	if c, ok := n.lost.Load(p); ok {
		return c.(*atomic.Int64).Load()
	}
	return 0
}

func (n *Network) attachHost(host int, tun *os.File) {
	p := &port{host: host, tun: tun, delays: map[int]chan<- delayedPacket{}}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.ports[host] = p
	n.done.Go(func() { n.forward(p) })
}

func (n *Network) port(host int) *port {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.ports[host]
}

// close unplugs all hosts.
func (n *Network) close() error {
	n.mu.Lock()
	var errs []error
	for _, p := range n.mu.ports {
		errs = append(errs, p.tun.Close())
	}
	n.mu.Unlock()

	n.done.Wait()
	return errors.Join(errs...)
}

// forward routes a host's outgoing packets until its TUN device is closed.
func (n *Network) forward(from *port) {
	defer func() {
		for _, queue := range from.delays {
			close(queue)
		}
	}()

	buffer := make([]byte, 1<<16)
	for {
		size, err := from.tun.Read(buffer)
		if err != nil {
			return
		}
		if to := n.destinationPort(buffer[:size]); to != nil {
			n.routePacket(from, to, buffer[:size])
		}
	}
}

// destinationPort looks up the port by the last byte of an IPv4 packet's destination.
func (n *Network) destinationPort(packet []byte) *port {
	const (
		header      = 20 // minimum size of an IPv4 header
		destination = 16 // offset of the destination address
	)
	isIPv4 := len(packet) >= header && packet[0]>>4 == 4
	if !isIPv4 {
		return nil
	}
	return n.port(hostOf(packet[destination+3]))
}

func (n *Network) routePacket(from, to *port, packet []byte) {
	path := Path{From: from.host, To: to.host}
	link := (*n.links.Load())[path]

	switch {
	case link.Cut || (link.Loss > 0 && rand.Float64() < link.Loss):
		n.countDrop(path)
	case link.Delay > 0 || from.delays[to.host] != nil:
		// A path continues to use its queue after the delay is removed, to preserve packet order.
		n.enqueueDelayed(from, to, append([]byte(nil), packet...), time.Now().Add(link.Delay))
	default:
		_, _ = to.tun.Write(packet) // a failed write is ordinary packet loss
	}
}

func (n *Network) countDrop(p Path) {
	c, _ := n.lost.LoadOrStore(p, new(atomic.Int64))
	c.(*atomic.Int64).Add(1)
}

func (n *Network) enqueueDelayed(from, to *port, packet []byte, due time.Time) {
	queue := from.delays[to.host]
	if queue == nil {
		waiting := make(chan delayedPacket, maxDelayedPackets)
		n.done.Go(func() { deliverDelayed(waiting, to) })
		from.delays[to.host] = waiting
		queue = waiting
	}

	select {
	case queue <- delayedPacket{packet: packet, due: due}:
	default:
		n.countDrop(Path{From: from.host, To: to.host})
	}
}

// deliverDelayed writes each queued packet at its delivery time.
func deliverDelayed(waiting <-chan delayedPacket, to *port) {
	for d := range waiting {
		if wait := time.Until(d.due); wait > 0 {
			time.Sleep(wait) //nolint:forbidigo // injected latency
		}
		_, _ = to.tun.Write(d.packet)
	}
}
