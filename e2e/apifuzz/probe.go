package apifuzz

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// latencyProbe sends small valid requests during fuzzing and records the maximum latency.
type latencyProbe struct {
	*validreq.Client
	maxLatency      atomic.Int64 // ns
	maxLatencyCases atomic.Value // string: the cases in flight during the slowest request
}

// newLatencyProbe creates a probe and its topic. Call it before fuzzing starts.
func newLatencyProbe(ctx context.Context, address string) (*latencyProbe, error) {
	h := validreq.New(ctx, address, "witness")
	h.Anonymous = true
	return &latencyProbe{Client: h}, h.Prepare()
}

// watch sends probes until ctx is done. It returns an error if a request fails or exceeds limit.
func (p *latencyProbe) watch(ctx context.Context, limit time.Duration, inFlight func() string) error {
	defer p.Close()
	p.Timeout = limit

	for i := 0; ctx.Err() == nil; i++ {
		began := time.Now()
		if err := p.sendProbe(i); err != nil && ctx.Err() == nil {
			return fmt.Errorf("probe request did not succeed within %s (%w); cases in flight: %s",
				limit, err, inFlight())
		}

		if took := int64(time.Since(began)); took > p.maxLatency.Load() {
			p.maxLatency.Store(took)
			p.maxLatencyCases.Store(inFlight())
		}

		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

// sendProbe sends an empty Metadata request, or a Produce request on every tenth iteration.
func (p *latencyProbe) sendProbe(i int) error {
	if i%10 == 0 {
		_, err := p.DoOnce(p.ProduceRequest())
		return err
	}

	r := kmsg.NewPtrMetadataRequest()
	r.Version = 1
	r.Topics = []kmsg.MetadataRequestTopic{} // A null list would request all topics.
	_, err := p.DoOnce(r)
	return err
}
