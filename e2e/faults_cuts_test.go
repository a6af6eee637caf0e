package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// reached are the nodes that one says are there, with itself.
func (s *suffering) reached(ctx context.Context, node int) (ids []int32, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers[node-1]))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	answer, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, err
	}
	for _, b := range answer.Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids, nil
}

// reaches waits until a node reaches these, and no others.
func (s *suffering) reaches(node int, want ...int32) {
	s.Helper()
	cluster.Eventually(s.T, time.Minute, fmt.Sprintf("node %d reaches %v", node, want), func(ctx context.Context) error {
		got, err := s.reached(ctx, node)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it reaches %v", got)
		}
		return err
	})
}

// shows waits until the metrics of a node have some lines.
func (s *suffering) shows(node int, lines ...string) {
	s.Helper()
	cluster.Eventually(s.T, time.Minute, fmt.Sprintf("node %d shows %q", node, lines), func(ctx context.Context) error {
		ask, err := http.NewRequestWithContext(ctx, http.MethodGet, s.Nodes[node-1].HTTP+"/metrics", nil)
		if err != nil {
			return err
		}
		answer, err := http.DefaultClient.Do(ask)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if i := slices.IndexFunc(lines, func(l string) bool { return !strings.Contains(string(text), l+"\n") }); err == nil && i >= 0 {
			err = fmt.Errorf("it has no %s", lines[i])
		}
		return err
	})
}

// The links between the nodes of a local cluster are cut and healed over HTTP, whatever else the
// nodes suffer meanwhile.
func TestLocalClusterIsPartitioned(t *testing.T) {
	s := suffers(t, "--nodes", "3", "--topic", "orders:1")
	works := func() {
		t.Helper()
		if _, err := s.produces(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	s.post("/partition?node=1&from=2", 204)
	s.reaches(1, 1, 3)
	s.reaches(2, 2, 3)
	s.reaches(3, 1, 2, 3)
	s.post("/isolate?node=all", 204)
	// an idempotent one takes half a minute to give up
	brief := s.client(kgo.DisableIdempotentWrite(), kgo.ProduceRequestTimeout(time.Second), kgo.RecordDeliveryTimeout(2*time.Second))
	if brief.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() == nil {
		t.Error("a record is acknowledged where no node reaches another")
	}
	s.post("/pause?node=2", 204) // it hears of the healing when it goes on
	s.post("/heal?node=2", 204)
	s.post("/resume?node=2", 204)
	s.reaches(2, 1, 2, 3)
	s.reaches(1, 1, 2)
	s.post("/kill?node=1", 204) // and is started again with what is cut
	s.post("/restart?node=1", 204)
	s.shows(1, `troupe_remote_up{peer="2"} 1`, `troupe_remote_up{peer="3"} 0`) // ready or not
	s.post("/heal?node=all", 204)
	s.reaches(1, 1, 2, 3)
	works()
	for _, wrong := range []string{"/partition?node=1", "/partition?node=1&from=1", "/partition?node=1&from=4"} {
		s.post(wrong, 409)
	}
}
