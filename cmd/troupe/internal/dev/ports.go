package dev

import (
	"errors"
	"math/rand/v2"
)

// The search range is below the ephemeral port ranges of common operating systems.
const (
	minPort         = 20000
	maxPort         = 32000
	maxPortAttempts = 100
)

// FindFreeBasePort returns a random base port with enough free ports for the given number of nodes.
func FindFreeBasePort(nodes int) (int, error) {
	o := Options{Nodes: nodes}
	for range maxPortAttempts {
		o.BasePort = minPort + rand.IntN(maxPort-minPort)
		if all := o.nodeConfigs(); checkPortRange(all) == nil && checkPortsFree(all) == nil {
			return o.BasePort, nil
		}
	}
	return 0, errors.New("no free ports found between 20000 and 32000: specify --base-port")
}
