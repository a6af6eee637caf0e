//go:build clients

package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const kafkaVerifier = "org.apache.kafka.tools.VerifiableConsumer"

// testVerifiableConsumers runs Kafka's system test consumers in classic, consumer and share groups
// while killing each node. No record may be lost, or redelivered after a successful commit or
// acknowledgement.
func testVerifiableConsumers(t *testing.T, c *cluster.Cluster) {
	const topic, part = "verified", 1000
	j := newJVM(t, c)
	c.CreateTopic(topic, partitions, 3)
	c.WaitInSync(topic)
	readers := map[string]*clientProcess{
		"classic": startClient(t, j.toolCommand(kafkaVerifier, "--topic", topic,
			"--group-id", "verifies-classic", "--group-protocol", "classic", "--reset-policy", "earliest")),
		"consumer": startClient(t, j.toolCommand(kafkaVerifier, "--topic", topic,
			"--group-id", "verifies-consumer", "--group-protocol", "consumer", "--reset-policy", "earliest")),
		"share": startClient(t, j.toolCommand(kafkaShareVerifier, "--topic", topic,
			"--group-id", "verifies-share", "--acknowledgement-mode", "sync", "--offset-reset-strategy", "earliest")),
	}
	for id := range int32(4) {
		if id > 0 {
			c.Node(id).Kill()
		}
		produceNumbered(t, c, topic, part, strconv.Itoa)
		for kind, m := range readers {
			polltest.Within(t, waitTimeout, kind+" group to consume all records", func(context.Context) error {
				if n := checkConsumerEvents(t, kind, m); n < part*int(id+1) {
					return fmt.Errorf("%d of %d records: %.4000s", n, part*(id+1), m)
				}
				return nil
			})
		}
		if id > 0 {
			c.Node(id).Restart()
		}
	}
	for _, m := range readers {
		m.stop()
	}
}

// consumerEvent is a JSON line printed by a verifiable consumer.
type consumerEvent struct {
	Name    string
	Success bool
	Offsets []struct { // committed offsets
		Partition int32
		Offset    int64
	}
	Partitions []struct { // consumed or acknowledged ranges
		Partition            int32
		MinOffset, MaxOffset int64
		Offsets              []int64 // in share groups
	}
}

// checkConsumerEvents fails the test if a committed or acknowledged record was redelivered. It
// returns the number of distinct records consumed.
func checkConsumerEvents(t *testing.T, kind string, m *clientProcess) int {
	t.Helper()
	type position struct {
		partition int32
		offset    int64
	}
	read, done, next := make(map[position]bool), make(map[position]bool), make(map[int32]int64)
	for _, line := range m.nonRecordLines() {
		var e consumerEvent
		if json.Unmarshal([]byte(line), &e) != nil {
			continue // JVM warning
		}
		for _, p := range e.Partitions {
			if e.Name == "records_consumed" && p.Offsets == nil {
				for o := p.MinOffset; o <= p.MaxOffset; o++ {
					p.Offsets = append(p.Offsets, o)
				}
			}
			for _, o := range p.Offsets {
				at := position{p.Partition, o}
				switch {
				case e.Name == "offsets_acknowledged":
					done[at] = done[at] || e.Success
				case done[at], o < next[p.Partition]:
					t.Fatalf("%s: offset %d of partition %d was redelivered: %s", kind, o, p.Partition, line)
				default:
					read[at] = true
				}
			}
		}
		for _, p := range e.Offsets {
			if e.Success {
				next[p.Partition] = max(next[p.Partition], p.Offset)
			}
		}
	}
	return len(read)
}
