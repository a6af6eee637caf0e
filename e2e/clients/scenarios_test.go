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

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// inTest is a cluster in the test's process, which is another one for each scenario.
type inTest struct{ *troupetest.Cluster }

// Seeds implements brokers.
func (c *inTest) Seeds() []string { return c.Addresses() }

// inScenarios are the clients that most others are built on.
var inScenarios = []struct {
	name   string
	by     *pinned
	client func(*testing.T, brokers) client
	// transactions is its program for those; nil if that is the client's own
	transactions func(*testing.T) func(args ...string) *exec.Cmd
}{
	{"franz-go", byFranz, franzClient, nil},
	{"sarama", bySarama, saramaClient, nil},
	{"librdkafka", byConfluent, librdkafka, confluentTransactor},
}

// The scenarios that are no writer's alone.
const (
	readersScenario      = "the group's coordinator is killed"
	transactionsScenario = "the transactions' coordinator is killed"
)

// TestScenarios has clients write and read while a broker of three meets one thing after the other.
func TestScenarios(t *testing.T) {
	c := &inTest{}
	for _, one := range inScenarios {
		cl := one.client(t, c)
		transactions := cl.command
		if one.transactions != nil {
			transactions = one.transactions(t)
		}
		for _, s := range scenarios {
			t.Run(one.name+"/"+s.name, func(t *testing.T) {
				c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scene, partitions))
				writesThrough(t, c.Cluster, cl, s)
			})
		}
		t.Run(one.name+"/"+readersScenario, func(t *testing.T) {
			c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scene, partitions))
			readsThrough(t, c.Cluster, cl)
		})
		t.Run(one.name+"/"+transactionsScenario, func(t *testing.T) {
			c.Cluster = troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic(scene, partitions))
			transactsThrough(t, c.Cluster, transactions)
		})
	}
}

const scene = "scene" // the topic of every scenario

// scenario is what befalls a broker that has a client's first batch in its hands and has not
// answered, and what ends that when all is written.
type scenario struct {
	name       string
	begin, end func(c *troupetest.Cluster, id int)
}

func nothing(*troupetest.Cluster, int) {}

var scenarios = []scenario{
	{"nothing happens", nothing, nothing},
	{"its leader is killed", (*troupetest.Cluster).Kill, (*troupetest.Cluster).Restart},
	{"its leader is stopped", (*troupetest.Cluster).Stop, (*troupetest.Cluster).Restart},
	{"its leader loses its power", (*troupetest.Cluster).PowerLoss, (*troupetest.Cluster).Restart},
	{"its leader stands still until there is another", func(c *troupetest.Cluster, id int) {
		c.Pause(id)
		deposed(c, id)
		c.Resume(id)
	}, nothing},
	// The cut is healed: for as long as it lasts, librdkafka stays with the broker that it has, though
	// another one leads.
	{"its leader is cut off until there is another", func(c *troupetest.Cluster, id int) {
		c.Isolate(id)
		deposed(c, id)
		c.Heal()
	}, nothing},
	{"its leader's disk is full", (*troupetest.Cluster).FillDisk, (*troupetest.Cluster).RestoreDiskSpace},
	{"another broker comes to lead", func(c *troupetest.Cluster, id int) {
		for p := range int32(partitions) {
			c.MoveLeader(scene, p, id%3+1)
		}
	}, nothing},
	{"requests are lost", func(c *troupetest.Cluster, _ int) { c.DropRequests(int16(kmsg.Produce), 2) }, nothing},
	{"answers are lost", func(c *troupetest.Cluster, _ int) { c.DropResponses(int16(kmsg.Produce), 2) }, nothing},
}

// deposed returns when a broker leads nothing any more.
func deposed(c *troupetest.Cluster, id int) {
	for p := range int32(partitions) {
		for c.LeaderOf(scene, p) == id { // it asks until it is told
		}
	}
}

// writesThrough has a client write while something happens. All that it wrote is there once and
// in order, and the client reads it.
func writesThrough(t *testing.T, c *troupetest.Cluster, cl client, s scenario) {
	t.Helper()
	sent := makeRecords("none", recordsPerCodec)
	meanwhile(t, c, kmsg.Produce, cl.produce(scene, "none"), lines(sent), s.begin, s.end)
	m := join(t, cl.consume(scene, "g"))
	waitForRecords(t, []*member{m}, len(sent))
	m.stop()
	wantExactly(t, "what it read", m.records(), sent)
	c.AwaitLag("g", 0)
}

// readsThrough kills the coordinator of a group that reads. It goes on: nothing is missing, and
// what is read is committed.
func readsThrough(t *testing.T, c *troupetest.Cluster, cl client) {
	t.Helper()
	sent := makeRecords("none", 2*recordsPerCodec)
	run(t, cl.produce(scene, "none"), lines(sent[:recordsPerCodec]))
	m := join(t, cl.consume(scene, "g"))
	waitForRecords(t, []*member{m}, recordsPerCodec)
	killed := c.CoordinatorOf("g")
	c.Kill(killed)
	run(t, cl.produce(scene, "none"), lines(sent[recordsPerCodec:]))
	cluster.Eventually(t, waitTimeout, "the rest to be read", func(context.Context) error {
		read := map[string]bool{} // what was not committed may be read again
		for _, r := range m.records() {
			read[r.key+r.value] = true
		}
		if len(read) < len(sent) || m.ended() {
			return fmt.Errorf("%d of %d records: %s", len(read), len(sent), m)
		}
		return nil
	})
	m.stop()
	c.Restart(killed)
	c.AwaitLag("g", 0)
}

// transactsThrough kills the coordinator that is asked to end a client's first transaction: each
// is there as a whole or not at all, as the client has ended it.
func transactsThrough(t *testing.T, c *troupetest.Cluster, command func(args ...string) *exec.Cmd) {
	t.Helper()
	const count = 20
	brokers := strings.Join(c.Addresses(), ",")
	meanwhile(t, c, kmsg.EndTxn, command("transact", brokers, scene, "g", strconv.Itoa(count)), "", (*troupetest.Cluster).Kill, (*troupetest.Cluster).Restart)
	var want []string
	for i := range count {
		if i%3 != 2 {
			want = append(want, strconv.Itoa(i), strconv.Itoa(i), strconv.Itoa(i))
		}
	}
	read := strings.Fields(run(t, command("committed", brokers, scene, strconv.Itoa(len(want))), ""))
	slices.Sort(want)
	slices.Sort(read)
	if !slices.Equal(read, want) {
		t.Errorf("it reads\n%v, want\n%v", read, want)
	}
}

// meanwhile runs a command to its end. Its first request of a kind waits in its broker's hands
// until something has happened.
func meanwhile(t *testing.T, c *troupetest.Cluster, key kmsg.Key, cmd *exec.Cmd, input string, begin, end func(*troupetest.Cluster, int)) {
	t.Helper()
	asked, happened := make(chan int, 1), make(chan struct{})
	first := true
	c.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		if first { // functions run one at a time
			first = false
			asked <- int(c.CurrentNode())
			c.SleepControl(func() { <-happened })
		}
		return nil, nil, false
	})
	type result struct {
		said string
		err  error
	}
	done := make(chan result, 1)
	go func() {
		output, err := try(cmd, input)
		done <- result{output, err}
	}()
	select {
	case id := <-asked:
		begin(c, id)
		close(happened)
		if r := <-done; r.err != nil {
			t.Fatalf("%v\n%s", r.err, r.said)
		}
		end(c, id)
	case r := <-done:
		t.Fatalf("it ended before it asked anything: %v\n%s", r.err, r.said)
	}
}
