//go:build !unix

package telemetry

// readCPUTime collects the CPU time used by Go code, on systems without getrusage.
func readCPUTime(_ *scrapeData, p *pointSet) {
	p.addValue(readRuntimeMetric("/cpu/classes/user:cpu-seconds"), "user")
}
