//go:build clients

package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const kafkaVerifier = "org.apache.kafka.tools.VerifiableConsumer"

// verifiable has the consumers read by which Kafka's own system tests judge brokers, one of each
// kind of group, while every node is killed once. They miss nothing, and get nothing again that
// they were told they are done with.
func verifiable(t *testing.T, c *cluster.Cluster) {
	const topic, part = "verified", 1000
	j := newJVM(t, c)
	c.CreateTopic(topic, partitions, 3)
	c.WaitInSync(topic)
	readers := map[string]*member{
		"classic":  join(t, j.toolCommand(kafkaVerifier, "--topic", topic, "--group-id", "verifies-classic", "--group-protocol", "classic", "--reset-policy", "earliest")),
		"consumer": join(t, j.toolCommand(kafkaVerifier, "--topic", topic, "--group-id", "verifies-consumer", "--group-protocol", "consumer", "--reset-policy", "earliest")),
		"share":    join(t, j.toolCommand(kafkaShareVerifier, "--topic", topic, "--group-id", "verifies-share", "--acknowledgement-mode", "sync", "--offset-reset-strategy", "earliest")),
	}
	for id := range int32(4) {
		if id > 0 {
			c.Node(id).Kill()
		}
		produceNumbered(t, c, topic, part, strconv.Itoa)
		for kind, m := range readers {
			cluster.Eventually(t, waitTimeout, kind+" to read all", func(context.Context) error {
				if n := judged(t, kind, m); n < part*int(id+1) {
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

// event is what such a consumer says.
type event struct {
	Name    string
	Success bool
	Offsets []struct { // that were committed
		Partition int32
		Offset    int64
	}
	Partitions []struct { // of which something was read, or acknowledged
		Partition            int32
		MinOffset, MaxOffset int64
		Offsets              []int64 // in share groups
	}
}

// judged goes through all that a consumer has said, and returns how many records it has read.
func judged(t *testing.T, kind string, m *member) int {
	t.Helper()
	type place struct {
		partition int32
		offset    int64
	}
	read, done, next := make(map[place]bool), make(map[place]bool), make(map[int32]int64)
	for _, line := range m.others() {
		var e event
		if json.Unmarshal([]byte(line), &e) != nil {
			continue // a warning of the JVM
		}
		for _, p := range e.Partitions {
			if e.Name == "records_consumed" && p.Offsets == nil {
				for o := p.MinOffset; o <= p.MaxOffset; o++ {
					p.Offsets = append(p.Offsets, o)
				}
			}
			for _, o := range p.Offsets {
				at := place{p.Partition, o}
				switch {
				case e.Name == "offsets_acknowledged":
					done[at] = done[at] || e.Success
				case done[at], o < next[p.Partition]:
					t.Fatalf("%s: offset %d of partition %d comes again: %s", kind, o, p.Partition, line)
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
