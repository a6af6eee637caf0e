package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// leader returns the leader of orders-0 according to the fault API.
func (c *devCluster) leader() int {
	c.Helper()
	resp, err := http.Get(c.Faults + "/leader?topic=orders&partition=0")
	if err != nil {
		c.Fatal(err)
	}
	defer resp.Body.Close()
	var leader struct{ Node int }
	if err := json.NewDecoder(resp.Body).Decode(&leader); err != nil {
		c.Fatalf("%s: %v", resp.Status, err)
	}
	return leader.Node
}

func TestDevResetAndLeaderSelection(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startDevCluster(t, "--topic", "orders:1")
	s.post("/drop?node=all&api=Metadata&next=100000", 204) // The fault API's requests are exempt.

	// Transfer the leadership to the next node.
	target := s.leader()%3 + 1
	s.post(fmt.Sprintf("/leader?topic=orders&partition=0&node=%d", target), 204)
	checkEqual(t, "leader after the transfer", s.leader(), target)
	for _, invalid := range []string{"partition=1&node=1", "partition=0&node=all", "node=1"} {
		s.post("/leader?topic=orders&"+invalid, 409)
	}

	// Accumulate more faults for the reset to remove.
	s.post(fmt.Sprintf("/pause?node=%d", target), 204)
	successor := s.leader()
	if successor == target {
		t.Fatalf("paused node %d is reported as the leader", target)
	}
	s.post(fmt.Sprintf("/kill?node=%d", successor), 204)
	s.post("/isolate?node=all", 204)

	s.post("/reset", 204)

	topics, err := kadm.NewClient(s.client()).ListTopics(polltest.Context(t), "orders")
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "offline replicas after the reset", len(topics["orders"].Partitions[0].OfflineReplicas), 0)
	if _, err := s.produceOne(polltest.HangTimeout); err != nil {
		t.Fatalf("produce after the reset: %v", err)
	}
}

// The paused node is still the metadata leader when the transfer starts, so an attempt fails.
func TestDevLeaderSelectionDuringMetadataFailover(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startDevCluster(t, "--topic", "orders:1")
	metadata, err := kadm.NewClient(s.client()).BrokerMetadata(polltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}

	controller := int(metadata.Controller)
	source := controller%3 + 1
	target := source%3 + 1
	s.post(fmt.Sprintf("/leader?topic=orders&partition=0&node=%d", source), 204)
	s.post(fmt.Sprintf("/pause?node=%d", controller), 204)

	s.post(fmt.Sprintf("/leader?topic=orders&partition=0&node=%d", target), 204)
	checkEqual(t, "leader after the transfer", s.leader(), target)
}

// Commands send requests to these addresses, and any process can bind a stopped node's port. The
// list needs no token, because commands do not know it.
func TestDevListsOnlyRunningNodes(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startDevCluster(t, "--sasl")
	s.post("/kill?node=1", 204)

	resp, err := http.Get(s.Faults + "/nodes")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var nodes struct {
		First   string
		Running []string
	}
	if err := json.NewDecoder(resp.Body).Decode(&nodes); err != nil {
		t.Fatalf("%s: %v", resp.Status, err)
	}

	checkEqual(t, "first node", nodes.First, s.Brokers[0])
	checkEqual(t, "running nodes", fmt.Sprint(nodes.Running), fmt.Sprint(s.Brokers[1:]))
}
