package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// reachableNodes returns the sorted IDs of the brokers that node reports as live, including itself.
func (c *devCluster) reachableNodes(ctx context.Context, node int) (ids []int32, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers[node-1]))
	if err != nil {
		return nil, err
	}
	defer client.Close()

	resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	for _, b := range resp.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids, nil
}

// waitReachable waits until node reports exactly the given brokers.
func (c *devCluster) waitReachable(node int, want ...int32) {
	c.Helper()
	polltest.Eventually(c.T, fmt.Sprintf("node %d reaches %v", node, want),
		func(ctx context.Context) error {
			got, err := c.reachableNodes(ctx, node)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("got reachable nodes %v, want %v", got, want)
			}
			return err
		})
}

// waitMetricLines waits until the node's metrics contain all of the given lines, ignoring the
// cluster and node IDs.
func (c *devCluster) waitMetricLines(node int, lines ...string) {
	c.Helper()
	polltest.Eventually(c.T, fmt.Sprintf("node %d exports %q", node, lines),
		func(ctx context.Context) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Nodes[node-1].HTTP+"/metrics", nil)
			if err != nil {
				return err
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if err != nil {
				return err
			}

			text = regexp.MustCompile(`(cluster|node)_id="[^"]*",`).ReplaceAll(text, nil)
			for _, line := range lines {
				if !strings.Contains(string(text), line+"\n") {
					return fmt.Errorf("missing metric line %s", line)
				}
			}
			return nil
		})
}

// The fault API creates and heals network partitions, including while nodes are paused or
// restarted.
func TestLocalClusterNetworkPartitions(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startDevCluster(t, "--nodes", "3", "--topic", "orders:1")

	// A partition separates only the two nodes.
	s.post("/partition?node=1&from=2", 204)
	s.waitReachable(1, 1, 3)
	s.waitReachable(2, 2, 3)
	s.waitReachable(3, 1, 2, 3)

	// Isolated nodes have no quorum.
	s.post("/isolate?node=all", 204)
	// An idempotent producer would take 30 seconds to fail.
	shortTimeoutClient := s.client(kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(time.Second),
		kgo.RecordDeliveryTimeout(2*time.Second))
	err := shortTimeoutClient.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
	if err == nil {
		t.Error("record acknowledged while all nodes are isolated")
	}

	s.post("/pause?node=2", 204) // The heal takes effect when the node resumes.
	s.post("/heal?node=2", 204)
	s.post("/resume?node=2", 204)
	s.waitReachable(2, 1, 2, 3)
	s.waitReachable(1, 1, 2)

	s.post("/kill?node=1", 204) // The partition persists across the restart.
	s.post("/restart?node=1", 204)
	// Metrics do not require readiness.
	s.waitMetricLines(1, `troupe_peer_up{peer="2"} 1`, `troupe_peer_up{peer="3"} 0`)

	s.post("/heal?node=all", 204)
	s.waitReachable(1, 1, 2, 3)
	if _, err := s.produceOne(polltest.HangTimeout); err != nil {
		t.Fatalf("produce after healing all partitions: %v", err)
	}

	for _, invalid := range []string{"/partition?node=1", "/partition?node=1&from=1", "/partition?node=1&from=4"} {
		s.post(invalid, 409)
	}
}
