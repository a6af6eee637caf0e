//go:build linux

package hosts

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/nanosleep"
)

// Network forwards packets between hosts according to each path's current Link.
type Network struct {
	sites map[int]int // see Options.Sites

	mu    sync.Mutex
	links map[Path]Link
	ports map[int]*os.File // TUN devices by host
	paths map[Path]*pathState
	err   error // of the delivery goroutines

	forwarders, deliverers sync.WaitGroup
}

// pathState is the state of a path that outlasts changes to its Link.
type pathState struct {
	traffic   Traffic
	busyUntil time.Time          // when the last accepted packet has been transmitted
	inTransit chan delayedPacket // nil until the path first has a delay or a rate
}

type delayedPacket struct {
	packet packet
	to     *os.File
	due    time.Time
}

// maxPacketsInTransit bounds the memory of a path that has a delay. Excess packets are dropped. It
// suffices for 1,000 Mbit/s at a round trip of 70 ms, even if no segments are bundled.
const maxPacketsInTransit = 10_000

func newNetwork(sites map[int]int) *Network {
	return &Network{sites: sites, ports: map[int]*os.File{}, paths: map[Path]*pathState{}}
}

// Apply atomically replaces the configuration for all subsequent packets. Unlisted paths have no
// faults and no limits.
func (n *Network) Apply(links map[Path]Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links = maps.Clone(links)
}

// Traffic returns a path's counters.
func (n *Network) Traffic(p Path) Traffic {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stateLocked(p).traffic
}

// BytesTo returns the bytes that a site has received from all other sites except Clients.
func (n *Network) BytesTo(site int) (bytes int64) {
	n.mu.Lock()
	defer n.mu.Unlock()

	for p, state := range n.paths {
		if p.To == site && p.From != site && p.From != Clients {
			bytes += state.traffic.Bytes
		}
	}
	return bytes
}

func (n *Network) stateLocked(p Path) *pathState {
	if n.paths[p] == nil {
		n.paths[p] = &pathState{}
	}
	return n.paths[p]
}

func (n *Network) siteOf(host int) int {
	if site, ok := n.sites[host]; ok {
		return site
	}
	return host
}

func (n *Network) attachHost(host int, tun *os.File) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[host] = tun
	n.forwarders.Go(func() { n.forward(host, tun) })
}

// close unplugs all hosts.
func (n *Network) close() error {
	n.mu.Lock()
	ports := slices.Collect(maps.Values(n.ports))
	n.mu.Unlock()

	var errs []error
	for _, tun := range ports {
		errs = append(errs, tun.Close())
	}
	n.forwarders.Wait()

	n.mu.Lock()
	for _, state := range n.paths {
		if state.inTransit != nil {
			close(state.inTransit)
		}
	}
	n.mu.Unlock()

	n.deliverers.Wait()
	return errors.Join(append(errs, n.err)...)
}

// forward routes a host's outgoing packets until its TUN device is closed.
func (n *Network) forward(host int, tun *os.File) {
	buffer := make(packet, maxPacket)
	for {
		size, err := tun.Read(buffer)
		if err != nil {
			return
		}
		if !buffer[:size].isIPv4() {
			continue
		}

		if to, p := n.route(host, buffer[:size]); p != nil {
			_, _ = to.Write(p) // a failed write is ordinary packet loss
		}
	}
}

// route applies the current Link to a packet from a host. It returns the packet that the caller
// must write immediately and its device, or nil if p is dropped or delayed. It does not retain p.
func (n *Network) route(from int, p packet) (*os.File, packet) {
	n.mu.Lock()
	defer n.mu.Unlock()

	to := n.ports[p.destinationHost()]
	if to == nil {
		return nil, nil
	}
	path := Path{From: n.siteOf(from), To: n.siteOf(p.destinationHost())}
	link, state := n.links[path], n.stateLocked(path)

	now := time.Now()
	isLost := link.Cut || rand.Float64() < link.Loss
	if isLost || state.isFull(link, now) {
		state.traffic.Dropped++
		return nil, nil
	}

	if link.Reset && p.isResettable() {
		toSender, toReceiver := p.resets()
		_, _ = n.ports[from].Write(toSender) // a failed write is ordinary packet loss
		p = toReceiver
	}

	due := state.transmit(link, p.wireBytes(), now)

	// A path continues to use its queue after the limits are removed, to preserve packet order.
	if state.inTransit == nil {
		if !due.After(now) {
			return to, p
		}
		state.inTransit = make(chan delayedPacket, maxPacketsInTransit)
		n.deliverers.Go(func() { n.recordError(deliver(state.inTransit)) })
	}
	state.inTransit <- delayedPacket{packet: slices.Clone(p), to: to, due: due} // isFull ensures capacity
	return nil, nil
}

// isFull reports whether the path must drop a new packet.
func (s *pathState) isFull(link Link, now time.Time) bool {
	queueIsFull := link.Rate > 0 && s.busyUntil.Sub(now) > link.queueTime()
	return queueIsFull || len(s.inTransit) == maxPacketsInTransit
}

// transmit accounts for a packet, and returns the time at which it arrives.
func (s *pathState) transmit(link Link, bytes int, now time.Time) time.Time {
	s.traffic.Bytes += int64(bytes)
	if link.Rate == 0 {
		return now.Add(link.Delay)
	}

	if s.busyUntil.Before(now) {
		s.busyUntil = now
	}
	s.busyUntil = s.busyUntil.Add(link.Rate.transmissionTime(bytes))
	return s.busyUntil.Add(link.Delay)
}

// deliver writes each packet at its arrival time, until inTransit is closed.
func deliver(inTransit <-chan delayedPacket) error {
	// A Go timer would add up to 1 ms to each direction.
	alarm, err := nanosleep.NewAlarm()
	if err != nil {
		return err
	}
	defer alarm.Close()

	for d := range inTransit {
		if err := alarm.Await(d.due); err != nil {
			return err
		}
		_, _ = d.to.Write(d.packet) // a failed write is ordinary packet loss
	}
	return nil
}

func (n *Network) recordError(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = errors.Join(n.err, err)
}
