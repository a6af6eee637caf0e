package telemetry

import (
	"iter"
	"maps"
	"runtime/metrics"
	"strconv"

	"github.com/troupe-mq/troupe/actors/transport"
)

// classStats holds the counters of one traffic class of a peer connection.
type classStats = transport.ClassStats

// readPerTrafficClass returns a collector with one series per peer and traffic class.
func readPerTrafficClass(get func(*classStats) float64) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		for _, peer := range r.Peers {
			for i := range peer.Classes {
				p.addValue(get(&peer.Classes[i]), strconv.Itoa(int(peer.Peer)), peer.Classes[i].Name)
			}
		}
	}
}

func mapKeys(m map[string]float64) iter.Seq[string] { return maps.Keys(m) }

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

func memoryByKind() map[string]float64 {
	return map[string]float64{
		"total": readRuntimeMetric("/memory/classes/total:bytes"),
		"heap":  readRuntimeMetric("/memory/classes/heap/objects:bytes"),
	}
}

func gcCycles() float64 { return readRuntimeMetric("/gc/cycles/total:gc-cycles") }
