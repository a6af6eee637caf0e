//go:build !unix

package telemetry

// cpuSeconds returns the CPU time used by Go code, on systems without getrusage.
func cpuSeconds() float64 { return readRuntimeMetric("/cpu/classes/user:cpu-seconds") }
