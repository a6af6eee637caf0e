package measure

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// usageSnapshot holds cumulative resource and stage counters at one point in time.
type usageSnapshot struct {
	nodes  []Usage
	client Usage
	stages []latency.Snapshot
	ticks  CPUTicks
}

// Measure runs p once and adds resource use and stage timings to its sample. If profiled is true,
// it also saves CPU profiles.
func (b *Bench) Measure(ctx context.Context, p Workload, profiled bool) (*Sample, error) {
	before, err := b.snapshotUsage(ctx)
	if err != nil {
		return nil, err
	}
	var written <-chan error
	if profiled {
		written = b.startProfiles(ctx, p.Title)
	}
	s, err := p.Run(ctx, b)
	if err != nil {
		return nil, err
	}
	after, err := b.snapshotUsage(ctx)
	if err != nil {
		return nil, err
	}
	s.setUsageDelta(before, after)
	if profiled {
		err = <-written
	}
	return s, err
}

// setUsageDelta stores the difference between two snapshots in s.
func (s *Sample) setUsageDelta(before, after *usageSnapshot) {
	s.Client = after.client.Since(before.client)
	s.Stages, s.Stolen = latency.Snapshot{}, after.ticks.StolenSince(before.ticks)
	for i := range after.nodes {
		s.Nodes = append(s.Nodes, after.nodes[i].Since(before.nodes[i]))
		s.Stages = s.Stages.Plus(after.stages[i].Since(before.stages[i]))
	}
}

func (b *Bench) snapshotUsage(ctx context.Context) (*usageSnapshot, error) {
	m := &usageSnapshot{ticks: ReadCPUTicks()}
	for _, n := range b.Cluster.Nodes {
		u, err := ReadUsage(n.Pid())
		if err != nil {
			return nil, err
		}
		m.nodes = append(m.nodes, u)
		body, err := getDebugEndpoint(ctx, n, "/debug/stages")
		if err != nil {
			return nil, err
		}
		var r latency.Snapshot
		if err := json.Unmarshal(body, &r); err != nil {
			return nil, fmt.Errorf("node %d: /debug/stages: %w", n.ID, err)
		}
		m.stages = append(m.stages, r)
	}
	var err error
	m.client, err = ReadUsage(os.Getpid())
	return m, err
}

// getDebugEndpoint sends an HTTP GET to a node's metrics port and returns the body.
func getDebugEndpoint(ctx context.Context, n *cluster.Node, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		fmt.Sprintf("http://127.0.0.1:%d%s", n.Ports.Metrics, path), nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", n.ID, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("node %d: %s: %s", n.ID, path, resp.Status)
	}
	return body, err
}
