package telemetry

import (
	"math"
	"runtime/metrics"

	"github.com/troupe-mq/troupe/actors/monitoring/cgroup"
)

// processFamilies follow OpenTelemetry's semantic conventions for processes and the Go runtime.
// The conventions have no CPU limit for a process.
var processFamilies = []metricFamily{
	{"process.cpu.time", counter, "s", []string{"cpu.mode"},
		"Total CPU time used by the process, in seconds, by mode (user, system).", readCPUTime},
	{"troupe.process.cpu.limit", gauge, "{cpu}", nil,
		"Number of cores that the process can use: the lower of GOMAXPROCS and its cgroup quota, such as a " +
			"container's CPU limit.", func(_ *scrapeData, p *pointSet) { p.addValue(cgroup.CPULimit()) }},
	{"go.processor.limit", upDownCounter, "{thread}", nil,
		"Number of threads that can run Go code concurrently (GOMAXPROCS). A container's CPU limit lowers it, " +
			"but not below 2.", readRuntime("/sched/gomaxprocs:threads")},
	{"go.goroutine.count", upDownCounter, "{goroutine}", nil, "Number of goroutines in the process.",
		readRuntime("/sched/goroutines:goroutines")},
	{"go.memory.used", upDownCounter, "By", []string{"go.memory.type"},
		"Memory used by the Go runtime, in bytes, by type (stack, other). Excludes memory-mapped files.", readMemoryUsed},
	{"go.memory.limit", upDownCounter, "By", nil,
		"Soft limit on the memory used by the Go runtime, in bytes. The memory setting determines it. " +
			"Absent without a limit.", readMemoryLimit},
	{"go.memory.gc.goal", upDownCounter, "By", nil, "Heap size target of the current garbage collection cycle, in bytes.",
		readRuntime("/gc/heap/goal:bytes")},
	{"go.memory.gc.cycles", counter, "{gc_cycle}", nil, "Total number of completed garbage collection cycles.",
		readRuntime("/gc/cycles/total:gc-cycles")},
}

// readRuntime returns a collector for a runtime/metrics metric.
func readRuntime(name string) func(*scrapeData, *pointSet) {
	return func(_ *scrapeData, p *pointSet) { p.addValue(readRuntimeMetric(name)) }
}

func readMemoryUsed(_ *scrapeData, p *pointSet) {
	used := readRuntimeMetric("/memory/classes/total:bytes") - readRuntimeMetric("/memory/classes/heap/released:bytes")
	stack := readRuntimeMetric("/memory/classes/heap/stacks:bytes")
	p.addValue(stack, "stack")
	p.addValue(used-stack, "other")
}

func readMemoryLimit(_ *scrapeData, p *pointSet) {
	if limit := readRuntimeMetric("/gc/gomemlimit:bytes"); limit < math.MaxInt64 {
		p.addValue(limit)
	}
}

// readRuntimeMetric returns the value of a runtime/metrics metric.
func readRuntimeMetric(name string) float64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	switch s[0].Value.Kind() {
	case metrics.KindUint64:
		return float64(s[0].Value.Uint64())
	case metrics.KindFloat64:
		return s[0].Value.Float64()
	}
	return 0
}
