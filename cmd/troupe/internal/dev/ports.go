package dev

import (
	"errors"
	"math/rand/v2"
)

// Ports that no connection takes by itself, on Linux and on others.
const (
	lowestPort  = 20000
	highestPort = 32000
	portTries   = 100
)

// FreePorts finds a base port from which on all ports of so many nodes are free.
func FreePorts(nodes int) (int, error) {
	o := Options{Nodes: nodes}
	for range portTries {
		o.BasePort = lowestPort + rand.IntN(highestPort-lowestPort)
		if all := o.nodes(); inRange(all) == nil && free(all) == nil {
			return o.BasePort, nil
		}
	}
	return 0, errors.New("no free ports were found between 20000 and 32000: choose some with --base-port")
}
