//go:build clients

package clients

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// scenarioCluster wraps an in-process cluster that is replaced for each scenario.
type scenarioCluster struct{ *troupetest.Cluster }

// Seeds implements seedProvider.
func (c *scenarioCluster) Seeds() []string { return c.Addresses() }

// scenarioClients lists the libraries on which most other clients are built.
var scenarioClients = []struct {
	name   string
	by     *pinnedClient
	client func(*testing.T, seedProvider) client
	// transactions returns a separate transaction driver. If nil, the client's driver is used.
	transactions func(*testing.T) func(args ...string) *exec.Cmd
}{
	{"franz-go", byFranz, franzClient, nil},
	{"sarama", bySarama, saramaClient, nil},
	{"librdkafka", byConfluent, confluentClient, confluentTransactionDriver},
}

// Names of the consumer and transaction scenarios.
const (
	consumerScenario     = "group coordinator crash"
	transactionsScenario = "transaction coordinator crash"
)

// TestScenarios runs each client against a three-node cluster under each fault scenario.
func TestScenarios(t *testing.T) {
	c := &scenarioCluster{}
	for _, tc := range scenarioClients {
		cl := tc.client(t, c)
		transactions := cl.command
		if tc.transactions != nil {
			transactions = tc.transactions(t)
		}
		for _, s := range scenarios {
			t.Run(tc.name+"/"+s.name, func(t *testing.T) {
				c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scenarioTopic, partitions))
				testProduceDuringFault(t, c.Cluster, cl, s)
			})
		}
		t.Run(tc.name+"/"+consumerScenario, func(t *testing.T) {
			c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scenarioTopic, partitions))
			testGroupCoordinatorCrash(t, c.Cluster, cl)
		})
		t.Run(tc.name+"/"+transactionsScenario, func(t *testing.T) {
			c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scenarioTopic, partitions))
			testTxnCoordinatorCrash(t, c.Cluster, transactions)
		})
	}
}

const scenarioTopic = "scene"

// scenario is a broker fault. begin injects it while the first Produce request is in flight, and
// end reverts it after the producer exits.
type scenario struct {
	name       string
	begin, end func(c *troupetest.Cluster, id int)
}

func noFault(*troupetest.Cluster, int) {}

var scenarios = []scenario{
	{"no fault", noFault, noFault},
	{"leader crash", (*troupetest.Cluster).Kill, (*troupetest.Cluster).Restart},
	{"leader shutdown", (*troupetest.Cluster).Stop, (*troupetest.Cluster).Restart},
	{"leader power loss", (*troupetest.Cluster).PowerLoss, (*troupetest.Cluster).Restart},
	{"leader paused until failover", func(c *troupetest.Cluster, id int) {
		c.Pause(id)
		waitLeadershipLost(c, id)
		c.Resume(id)
	}, noFault},
	// Heal the network partition, because librdkafka does not switch to the new leader while it
	// lasts.
	{"leader isolated until failover", func(c *troupetest.Cluster, id int) {
		c.Isolate(id)
		waitLeadershipLost(c, id)
		c.Heal()
	}, noFault},
	{"leader disk full", (*troupetest.Cluster).FillDisk, (*troupetest.Cluster).RestoreDiskSpace},
	{"leadership transfer", func(c *troupetest.Cluster, id int) {
		for p := range int32(partitions) {
			c.MoveLeader(scenarioTopic, p, id%3+1)
		}
	}, noFault},
	{"dropped requests", func(c *troupetest.Cluster, _ int) { c.DropRequests(int16(kmsg.Produce), 2) }, noFault},
	{"dropped responses", func(c *troupetest.Cluster, _ int) { c.DropResponses(int16(kmsg.Produce), 2) }, noFault},
}

// waitLeadershipLost waits until broker id leads no partition of scenarioTopic.
func waitLeadershipLost(c *troupetest.Cluster, id int) {
	for p := range int32(partitions) {
		for c.LeaderOf(scenarioTopic, p) == id { // LeaderOf blocks until a leader is known
		}
	}
}

// testProduceDuringFault checks that records produced during s are consumed once and in order.
func testProduceDuringFault(t *testing.T, c *troupetest.Cluster, cl client, s scenario) {
	t.Helper()
	sent := makeRecords("none", recordsPerCodec)
	runWithFault(t, c, kmsg.Produce, cl.produce(scenarioTopic, "none"), formatProducerInput(sent), s.begin, s.end)
	m := startClient(t, cl.consume(scenarioTopic, "g"))
	waitForRecords(t, []*clientProcess{m}, len(sent))
	m.stop()
	checkRecords(t, "consumed records", m.records(), sent)
	c.AwaitLag("g", 0)
}

// testGroupCoordinatorCrash checks that a consumer reads and commits all records after its
// coordinator is killed.
func testGroupCoordinatorCrash(t *testing.T, c *troupetest.Cluster, cl client) {
	t.Helper()
	sent := makeRecords("none", 2*recordsPerCodec)
	mustRun(t, cl.produce(scenarioTopic, "none"), formatProducerInput(sent[:recordsPerCodec]))
	m := startClient(t, cl.consume(scenarioTopic, "g"))
	waitForRecords(t, []*clientProcess{m}, recordsPerCodec)
	killed := c.CoordinatorOf("g")
	c.Kill(killed)
	mustRun(t, cl.produce(scenarioTopic, "none"), formatProducerInput(sent[recordsPerCodec:]))
	polltest.Within(t, waitTimeout, "the remaining records are consumed", func(context.Context) error {
		read := map[string]bool{} // uncommitted records may be redelivered
		for _, r := range m.records() {
			read[r.key+r.value] = true
		}
		if len(read) < len(sent) || m.hasExited() {
			return fmt.Errorf("%d of %d records: %s", len(read), len(sent), m)
		}
		return nil
	})
	m.stop()
	c.Restart(killed)
	c.AwaitLag("g", 0)
}

// testTxnCoordinatorCrash kills the coordinator during the first EndTxn request and checks that
// each transaction commits or aborts atomically as requested.
func testTxnCoordinatorCrash(t *testing.T, c *troupetest.Cluster, command func(args ...string) *exec.Cmd) {
	t.Helper()
	const count = 20
	brokers := strings.Join(c.Addresses(), ",")
	runWithFault(t, c, kmsg.EndTxn, command("transact", brokers, scenarioTopic, "g", strconv.Itoa(count)),
		"", (*troupetest.Cluster).Kill, (*troupetest.Cluster).Restart)
	var want []string
	for i := range count {
		if i%3 != 2 {
			want = append(want, strconv.Itoa(i), strconv.Itoa(i), strconv.Itoa(i))
		}
	}
	read := strings.Fields(mustRun(t, command("committed", brokers, scenarioTopic, strconv.Itoa(len(want))), ""))
	slices.Sort(want)
	slices.Sort(read)
	if !slices.Equal(read, want) {
		t.Errorf("client consumed\n%v, want\n%v", read, want)
	}
}

// runWithFault runs cmd and blocks its first request of type key while begin injects a fault into
// the receiving broker. It calls end after cmd exits.
func runWithFault(
	t *testing.T, c *troupetest.Cluster, key kmsg.Key, cmd *exec.Cmd, input string,
	begin, end func(*troupetest.Cluster, int),
) {
	t.Helper()
	received, injected := make(chan int, 1), make(chan struct{})
	first := true
	c.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		if first { // control functions are serialized
			first = false
			received <- int(c.CurrentNode())
			c.SleepControl(func() { <-injected })
		}
		return nil, nil, false
	})
	type result struct {
		output string
		err    error
	}
	done := make(chan result, 1)
	go func() {
		output, err := runCommand(cmd, input)
		done <- result{output, err}
	}()
	select {
	case id := <-received:
		begin(c, id)
		close(injected)
		if r := <-done; r.err != nil {
			t.Fatalf("%v\n%s", r.err, r.output)
		}
		end(c, id)
	case r := <-done:
		t.Fatalf("client exited before sending the expected request: %v\n%s", r.err, r.output)
	}
}
