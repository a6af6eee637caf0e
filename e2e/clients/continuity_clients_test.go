//go:build clients && root && linux

package clients

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	// sendInterval is the time between two records of a producer, which alternates between the
	// partitions.
	sendInterval = 50 * time.Millisecond
	// progressTimeout is the time after which a client without progress counts as stopped. A KafkaJS
	// consumer can need a minute to abandon a dead coordinator.
	progressTimeout = 75 * time.Second
	// minLoggedStall is the shortest stall that is logged with its time, for comparison with the logs.
	minLoggedStall = 500 * time.Millisecond
)

// continuityLibrary is a client library and its driver. A driver runs any number of clients. It
// reads these commands, and exits when its input is closed:
//
//	producer NAME
//	idempotent-producer NAME
//	send NAME TOPIC PARTITION ID    sends a record whose value is ID
//	consumer NAME TOPIC             starts a member of the group NAME
//
// It prints "NAME ID" for an acknowledged or received record, "NAME ID ERROR" for a failed record,
// and "NAME - ERROR" for any other error that the library returns to the application.
type continuityLibrary struct {
	name string
	// optionalIdempotence is false if the default producer is idempotent.
	optionalIdempotence bool
	command             func(seeds string) *exec.Cmd
}

// producerRoles returns the types of the library's producers.
func (l continuityLibrary) producerRoles() []string {
	if l.optionalIdempotence {
		return []string{"producer", "idempotent producer"}
	}
	return []string{"producer"}
}

func installContinuityLibraries(t *testing.T, java jvm) []continuityLibrary {
	classes := java.compileProgram("java/Continuity.java")
	franz, sarama := franzClient(t, nil), saramaClient(t, nil)
	node, modules := installKafkaJS(t)
	script := testdataPath(t, "continuity.py")
	confluent := installVirtualenv(t, "confluent-kafka-python", requirePython(t), confluentPackage)
	kafkaPython := installVirtualenv(t, "kafka-python", requirePython(t),
		append([]string{kafkaPythonNewest}, kafkaPythonExtras...)...)

	return []continuityLibrary{
		{name: "Java", command: func(seeds string) *exec.Cmd {
			return java.javaCommand(classes, "Continuity", seeds)
		}},
		{name: "librdkafka", optionalIdempotence: true, command: func(seeds string) *exec.Cmd {
			return exec.Command(confluent, script, "librdkafka", seeds)
		}},
		{name: "franz-go", command: func(seeds string) *exec.Cmd {
			return franz.command("serve", seeds)
		}},
		{name: "Sarama", optionalIdempotence: true, command: func(seeds string) *exec.Cmd {
			return sarama.command("serve", seeds)
		}},
		{name: "KafkaJS", optionalIdempotence: true, command: func(seeds string) *exec.Cmd {
			cmd := exec.Command(node, testdataPath(t, "kafkajs/continuity.js"), seeds)
			cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
			return cmd
		}},
		{name: "kafka-python", command: func(seeds string) *exec.Cmd {
			return exec.Command(kafkaPython, script, "kafka-python", seeds)
		}},
	}
}

// continuityClient is a producer or a consumer in a driver.
type continuityClient struct {
	name    string // also the group ID
	library string
	topic   string
	result  *continuityResult // shared by all clients of a row

	// pending holds the start of each wait, by record ID. A producer waits from the send to the
	// acknowledgement, and a consumer from the acknowledgement to the receipt.
	pending map[int]time.Time
	// latest is the highest ID that was acknowledged or received on each partition.
	latest [continuityPartitions]int
	// stall is the longest completed wait since the measurement started.
	stall time.Duration

	isConsumer    bool
	received      map[int]bool
	firstExpected int // the consumer must receive all acknowledged records from this ID on
}

// isWaitingBefore reports whether c still waits for a record with an ID below id.
func (c *continuityClient) isWaitingBefore(id int) bool {
	for pending := range c.pending {
		if pending < id {
			return true
		}
	}
	return false
}

// hasReached reports whether c has completed a record from id on in every partition.
func (c *continuityClient) hasReached(id int) bool { return slices.Min(c.latest[:]) >= id }

// continuityTraffic sends records through all producers, and tracks each to the consumers.
type continuityTraffic struct {
	t         *testing.T
	libraries []continuityLibrary
	drivers   map[string]io.Writer // by library

	// pauseMu is held while records are sent or must not be sent.
	pauseMu sync.Mutex

	mu         sync.Mutex
	clients    map[string]*continuityClient // by name
	steady     []*continuityClient          // the clients that use their library's topic
	rows       map[string]*continuityResult
	partitions []int // of all records, by ID
}

func startContinuityTraffic(t *testing.T, c *cluster.Cluster, libraries []continuityLibrary) *continuityTraffic {
	tr := &continuityTraffic{
		t:         t,
		libraries: libraries,
		drivers:   map[string]io.Writer{},
		clients:   map[string]*continuityClient{},
		rows:      map[string]*continuityResult{},
	}

	seeds := strings.Join(c.Seeds(), ",")
	for _, library := range libraries {
		logFile := filepath.Join(filepath.Dir(c.Nodes[0].Dir), library.name+".log")
		tr.drivers[library.name] = startDriver(t, library.command(seeds), logFile, tr.onResult)
	}
	return tr
}

// command sends a command for c to its driver. It ignores write errors, because the clients of a
// driver that has exited are reported as stopped.
func (tr *continuityTraffic) command(c *continuityClient, verb string, args ...any) {
	_, _ = fmt.Fprintln(tr.drivers[c.library], append([]any{verb, c.name}, args...)...)
}

// addClient registers a client without starting it.
func (tr *continuityTraffic) addClient(library, role, topic string) *continuityClient {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	row := library + " " + role
	if tr.rows[row] == nil {
		tr.rows[row] = &continuityResult{}
	}

	c := &continuityClient{
		name:          strings.ReplaceAll(topic+" "+role, " ", "-"),
		library:       library,
		topic:         topic,
		result:        tr.rows[row],
		pending:       map[int]time.Time{},
		latest:        [...]int{-1, -1, -1},
		isConsumer:    strings.HasSuffix(role, "consumer"),
		received:      map[int]bool{},
		firstExpected: math.MaxInt,
	}
	tr.clients[c.name] = c
	if topic == library {
		tr.steady = append(tr.steady, c)
	}
	return c
}

func (tr *continuityTraffic) openProducer(library, role, topic string) *continuityClient {
	c := tr.addClient(library, role, topic)
	tr.command(c, strings.ReplaceAll(role, " ", "-"))
	return c
}

// startProducers opens all types of producers, and sends records through them until the test ends.
func (tr *continuityTraffic) startProducers() {
	var producers []*continuityClient
	for _, library := range tr.libraries {
		for _, role := range library.producerRoles() {
			producers = append(producers, tr.openProducer(library.name, role, library.name))
		}
	}

	var sender sync.WaitGroup
	tr.t.Cleanup(sender.Wait)
	sender.Go(func() {
		for round := 0; tr.t.Context().Err() == nil; round++ {
			tr.pauseMu.Lock()
			for _, c := range producers {
				tr.send(c, round%continuityPartitions)
			}
			tr.pauseMu.Unlock()
			pace(tr.t.Context(), sendInterval)
		}
	})
}

// send sends one record, unless the producer has stopped.
func (tr *continuityTraffic) send(c *continuityClient, partition int) {
	tr.mu.Lock()
	if c.result.Stopped {
		tr.mu.Unlock()
		return
	}
	id := len(tr.partitions)
	tr.partitions = append(tr.partitions, partition)
	c.pending[id] = time.Now()
	tr.mu.Unlock()

	tr.command(c, "send", c.topic, partition, id)
}

// writeFromNewProducers opens one producer of each type in turn, and waits until it has written a
// record to a topic that does not exist yet.
func (tr *continuityTraffic) writeFromNewProducers(trial int) {
	for _, library := range tr.libraries {
		for i, role := range library.producerRoles() {
			c := tr.openProducer(library.name, role, fmt.Sprintf("%s-%d-%d", library.name, trial, i))
			tr.send(c, 0)
			tr.drain(c)
		}
	}
}

// addConsumers registers one consumer of each library.
func (tr *continuityTraffic) addConsumers(role string) (consumers []*continuityClient) {
	for _, library := range tr.libraries {
		consumers = append(consumers, tr.addClient(library.name, role, library.name))
	}
	return consumers
}

// startConsumers starts registered consumers. The time before their start is not a stall.
func (tr *continuityTraffic) startConsumers(consumers []*continuityClient) {
	for _, c := range consumers {
		tr.mu.Lock()
		for id := range c.pending {
			c.pending[id] = time.Now()
		}
		tr.mu.Unlock()

		tr.command(c, "consumer", c.topic)
	}
}

// expectLaterRecords requires the consumers to receive every acknowledged record that is sent from
// now on.
func (tr *continuityTraffic) expectLaterRecords(consumers []*continuityClient) {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	for _, c := range consumers {
		c.firstExpected = len(tr.partitions)
	}
}

// onResult processes a line of a driver's output.
func (tr *continuityTraffic) onResult(name, result string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	c := tr.clients[name]
	if c == nil {
		return // a further line of an error message
	}

	idText, message, failed := strings.Cut(result, " ")
	id, err := strconv.Atoi(idText)
	if failed || err != nil {
		c.result.Errors++
		c.result.FirstError = cmp.Or(c.result.FirstError, message)
		if err == nil {
			delete(c.pending, id)
		}
		return
	}

	if start, waiting := c.pending[id]; waiting {
		c.stall = max(c.stall, time.Since(start))
		delete(c.pending, id)
	}
	partition := tr.partitions[id]
	c.latest[partition] = max(c.latest[partition], id)

	if c.isConsumer {
		c.received[id] = true
		return
	}
	for _, consumer := range tr.steady {
		if consumer.topic == c.topic && id >= consumer.firstExpected && !consumer.received[id] {
			consumer.pending[id] = time.Now()
		}
	}
}

// waitForClients waits until each client has stopped or is done. It calls onTimeout for the others
// after progressTimeout. Both functions are called with tr.mu held.
func (tr *continuityTraffic) waitForClients(
	clients []*continuityClient, isDone func(*continuityClient) bool, onTimeout func(*continuityClient),
) {
	var late []*continuityClient
	_ = polltest.Poll(progressTimeout, func(context.Context) error {
		tr.mu.Lock()
		defer tr.mu.Unlock()

		late = slices.DeleteFunc(slices.Clone(clients), func(c *continuityClient) bool {
			return c.result.Stopped || isDone(c)
		})
		if len(late) > 0 {
			return fmt.Errorf("%s is late", late[0].name)
		}
		return nil
	})

	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, c := range late {
		onTimeout(c)
	}
}

// drain waits until the clients have no pending records.
func (tr *continuityTraffic) drain(clients ...*continuityClient) {
	tr.waitForClients(clients,
		func(c *continuityClient) bool { return len(c.pending) == 0 },
		func(c *continuityClient) { c.result.Stopped = true })
}

// settle waits until each client has completed all records so far, and a new record in each
// partition. A consumer that completes only the new records has skipped the others.
func (tr *continuityTraffic) settle() {
	tr.mu.Lock()
	next := len(tr.partitions)
	tr.mu.Unlock()

	isDone := func(c *continuityClient) bool { return c.hasReached(next) && !c.isWaitingBefore(next) }
	tr.waitForClients(tr.steady, isDone, func(c *continuityClient) {
		if !c.isConsumer || !c.hasReached(next) {
			c.result.Stopped = true
			return
		}

		// Records that precede a received record by the whole timeout are not merely late.
		before := len(c.pending)
		maps.DeleteFunc(c.pending, func(id int, since time.Time) bool {
			return id < next || time.Since(since) > progressTimeout/2
		})
		c.result.Skipped += before - len(c.pending)
	})
}

// whilePaused calls f while no records are sent or in flight, so that f can destroy a log without
// destroying a record that a consumer must receive.
func (tr *continuityTraffic) whilePaused(f func()) {
	tr.pauseMu.Lock()
	defer tr.pauseMu.Unlock()

	tr.drain(tr.steady...)
	f()
}

// measureStalls calls disturb, waits until the clients have recovered, and records their stalls.
func (tr *continuityTraffic) measureStalls(disturb func()) {
	tr.mu.Lock()
	for _, c := range tr.clients {
		c.stall = 0
	}
	tr.mu.Unlock()

	// The second round covers the records that were sent while the clients recovered.
	disturb()
	tr.settle()
	tr.settle()

	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, c := range tr.clients {
		seconds := c.stall.Round(10 * time.Millisecond).Seconds()
		c.result.Seconds = max(c.result.Seconds, seconds)
		if c.stall > minLoggedStall {
			tr.t.Logf("%s stalled for %.2f s", c.name, seconds)
		}
	}
}

// results returns the result of each row so far.
func (tr *continuityTraffic) results() map[string]continuityResult {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	results := map[string]continuityResult{}
	for row, result := range tr.rows {
		results[row] = *result
	}
	return results
}
