package telemetry

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// Prometheus computes a rate from the difference between samples, so it misses the events that
// precede the first sample of a series. The collectors in this file therefore export every API or
// error code from the start. The combinations of both would be too many.

// serverFaults are the error codes of valid, correctly routed requests that the cluster could not
// serve.
var serverFaults = []int16{
	kerr.UnknownServerError.Code, kerr.KafkaStorageError.Code, kerr.RequestTimedOut.Code, kerr.NetworkException.Code,
	kerr.LeaderNotAvailable.Code, kerr.BrokerNotAvailable.Code, kerr.ReplicaNotAvailable.Code,
	kerr.CoordinatorNotAvailable.Code, kerr.NotEnoughReplicas.Code, kerr.NotEnoughReplicasAfterAppend.Code,
}

func isServerFault(s server.RequestStats) bool { return slices.Contains(serverFaults, s.Code) }

// countRequestsByAPI returns a collector for the number of matching requests of each API.
func countRequestsByAPI(matches func(server.RequestStats) bool) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		counts := make(map[int16]uint64)
		for _, s := range r.Server.Requests {
			if matches(s) {
				counts[s.Key] += s.Latency.Count
			}
		}

		for key := range int16(kmsg.MaxKey + 1) {
			if kmsg.RequestForKey(key) != nil {
				p.addValue(float64(counts[key]), kmsg.NameForKey(key))
			}
		}
	}
}

// countRequestsByError collects the number of requests that failed with each error code.
func countRequestsByError(r *scrapeData, p *pointSet) {
	const maxErrorCode = 255 // an upper bound, because kerr does not export the highest code

	counts := make(map[string]uint64)
	for code := int16(1); code <= maxErrorCode; code++ {
		counts[errorName(code)] = 0 // unassigned codes have the name of code -1
	}
	for _, s := range r.Server.Requests {
		if s.Code != 0 {
			counts[errorName(s.Code)] += s.Latency.Count
		}
	}

	for _, name := range slices.Sorted(maps.Keys(counts)) {
		p.addValue(float64(counts[name]), name)
	}
}
