// Package cases implements specialized benchmarks: restart time, partition scaling, security
// overhead, client isolation, rebalances, network delay, endurance and footprint.
package cases
