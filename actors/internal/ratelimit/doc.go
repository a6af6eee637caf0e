// Package ratelimit limits throughput in bytes per second. The caller supplies the time and does the
// waiting, so limits are deterministic in the simulator.
package ratelimit
