package selftest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each broker receives numProbes requests. A median round-trip time above maxMedianRTT is reported
// as slow because replication adds it to every write.
const (
	numProbes    = 100
	maxMedianRTT = 5 * time.Millisecond
)

// brokerTimeout limits the total time per broker, so an unresponsive broker does not block the
// remaining tests.
const brokerTimeout = 5 * time.Second

// CheckNetwork measures the round-trip time of ApiVersions requests to every broker.
func CheckNetwork(ctx context.Context, client *kgo.Client) (all []Result) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return []Result{failedResult("network", "cluster", err)}
	}

	for _, b := range brokers {
		all = append(all, measureRTT(ctx, fmt.Sprintf("broker %d at %s:%d", b.NodeID, b.Host, b.Port),
			func(ctx context.Context) error {
				_, err := client.Broker(int(b.NodeID)).Request(ctx, kmsg.NewPtrApiVersionsRequest())
				return err
			}))
	}
	return all
}

// measureRTT calls probe repeatedly and summarizes its latency.
func measureRTT(ctx context.Context, name string, probe func(context.Context) error) Result {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()

	latencies := make([]time.Duration, 0, numProbes)
	for i := range numProbes + 1 {
		begin := time.Now()
		if err := probe(ctx); ctx.Err() != nil {
			return failedResult("network", name,
				fmt.Errorf("received only %d of %d responses within %v", i, numProbes+1, brokerTimeout))
		} else if err != nil {
			return failedResult("network", name, err)
		}
		if i > 0 { // The first request includes connection setup.
			latencies = append(latencies, time.Since(begin))
		}
	}
	return latencyResult("network", name, latencies, maxMedianRTT)
}
