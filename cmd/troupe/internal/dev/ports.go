package dev

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
)

// The search range is below the ephemeral port ranges of common operating systems.
const (
	minPort         = 20000
	maxPort         = 32000
	maxPortAttempts = 100
)

// ReservePorts returns a random base port with enough free ports for the given number of nodes.
// Until release is called, no other caller on this machine receives these ports, even while the
// nodes are starting or stopped.
func ReservePorts(nodes int) (base int, release func(), err error) {
	o := Options{Nodes: nodes}
	for range maxPortAttempts {
		// Aligned ranges overlap only if they share a Kafka port.
		o.BasePort = minPort + portStride*rand.IntN((maxPort-minPort)/portStride)
		all := o.nodeConfigs()

		// Lock first, because probing another cluster's ports could make its nodes fail to bind.
		unlock, err := lockPorts(all)
		if err == nil && checkPortRange(all) == nil && checkPortsFree(all) == nil {
			return o.BasePort, unlock, nil
		}
		unlock()
	}
	return 0, nil, errors.New("no free ports found between 20000 and 32000: specify --base-port")
}

// lockPorts binds the UDP port with the number of each Kafka port, as a lock that ends with the
// process. The caller must call unlock even after an error.
func lockPorts(nodes []Node) (unlock func(), err error) {
	var locks []net.PacketConn
	unlock = func() {
		for _, l := range locks {
			l.Close()
		}
	}

	for _, n := range nodes {
		l, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.1:%d", n.Port))
		if err != nil {
			return unlock, err
		}
		locks = append(locks, l)
	}
	return unlock, nil
}
