package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A read replica serves consumers in its rack and appears in the ISR, but neither delays commits
// nor counts toward the quorum until it is promoted.
func TestReadReplicas(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startRackCluster(t, 1)
	c.CreateTopicAt("read", []int32{1, 2, 3})
	waitPreferred(t, c, "read", 1)
	rec := history.NewRecorder()
	producers := load.Start(t, c, rec, load.Config{Topic: "read", Partitions: 1})
	producers.Wait(100, polltest.HangTimeout)

	// Only node 4 has no replica yet, so it becomes the one possible read replica.
	out, code := runAdminCommand(t, c.Node(2), "topic", "alter", "read", "--read-replicas", "2")
	if code == 0 {
		t.Errorf("two read replicas with one spare node: got exit code 0, want a failure:\n%s", out)
	}
	if want := "at most 1 read replicas are possible, requested 2"; !strings.Contains(out, want) {
		t.Errorf("two read replicas with one spare node: got output without %q:\n%s", want, out)
	}

	requireAdminSuccess(t, c.Node(2), "topic", "alter", "read", "--read-replicas", "1")
	waitReplica(t, c, 4, "reader")
	c.WaitTopic("read", "three voters and one read replica", matchReplicas("[1 2 3 4]"))
	checkReadReplicaServesRack(t, c)

	// Commits do not wait for the read replica.
	reader := c.Node(4)
	reader.Pause()
	producers.Wait(300, polltest.LatencyBound(20*time.Second))
	reader.Resume()
	waitReplica(t, c, 4, "reader")
	producers.StopClean(polltest.HangTimeout)
	load.Check(t, c, rec, "read")

	checkReadReplicaNotInQuorum(t, c)

	requireAdminSuccess(t, c.Node(1), "topic", "promote", "read", "0", "4")
	waitReplica(t, c, 4, "voter")
	c.WaitTopic("read", "four voters", matchReplicas("[1 2 3 4]"))
}

func matchReplicas(want string) func(kmsg.MetadataResponseTopic) error {
	return func(topic kmsg.MetadataResponseTopic) error {
		p := topic.Partitions[0]
		if fmt.Sprint(p.Replicas) != want {
			return fmt.Errorf("got replicas %v, want %s", p.Replicas, want)
		}
		if len(p.ISR) != len(p.Replicas) {
			return fmt.Errorf("got ISR %v, want all of %v", p.ISR, p.Replicas)
		}
		return nil
	}
}

// waitReplica waits until a node's replica of partition 0 has the given role and is in sync.
func waitReplica(t *testing.T, c *cluster.Cluster, nodeID int32, role string) {
	t.Helper()
	polltest.Eventually(t, fmt.Sprintf("node %d is a %s in sync", nodeID, role),
		func(context.Context) error {
			out, _ := runAdminCommand(t, c.Node(2), "topic", "describe", "read", "--json")
			var all []adminapi.Replica
			if err := json.NewDecoder(strings.NewReader(out)).Decode(&all); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}

			for _, r := range all {
				if r.Node == nodeID && r.Role == role && r.InSync && !r.Pending {
					return nil
				}
			}
			return fmt.Errorf("got replicas %+v", all)
		})
}

func checkReadReplicaServesRack(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	var from fetchByteCounter
	consumer := c.Client(kgo.ConsumeTopics("read"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack("d"),
		kgo.WithHooks(&from))
	defer consumer.Close()

	ctx := polltest.Context(t)
	for n := 0; n < 100 || from.bytesFrom(4) == 0; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v after %d records, %d bytes from the reader", err, n, from.bytesFrom(4))
		}
		n += fetches.NumRecords()
	}

	if others := from.bytesFrom(2) + from.bytesFrom(3); others > 0 {
		t.Errorf("got %d bytes from followers in other racks, want 0", others)
	}
}

// checkReadReplicaNotInQuorum checks that one voter and the read replica cannot commit a record.
func checkReadReplicaNotInQuorum(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	c.Node(2).Kill()
	c.Node(3).Kill()

	cl := c.Client(manualPartitioner(), kgo.SeedBrokers(c.Node(1).Addr()))
	acked := make(chan error, 1)
	cl.Produce(context.Background(), &kgo.Record{Topic: "read", Value: []byte("unheard")},
		func(_ *kgo.Record, err error) { acked <- err })
	polltest.Consistently(t, 3*time.Second, "leader and read replica cannot commit alone", func(context.Context) error {
		select {
		case err := <-acked:
			return errors.Join(errors.New("produce completed without a quorum"), err)
		default:
			return nil
		}
	})

	c.Node(2).Restart()
	c.Node(3).Restart()
	if err := polltest.Receive(t, "the pending record completes", acked); err != nil {
		t.Errorf("record failed after the quorum was restored: %v", err)
	}
	c.WaitInSync("read")
}
