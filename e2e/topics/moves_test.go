//go:build kafka

package topics

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Kafka's procedure for removing a broker works under load: cordon it, reassign its partitions with
// a throttle, stop it and unregister it.
func TestToolsRemoveBrokerUnderLoad(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(4), troupetest.OnDisk())
	tools := javatools.Operator{Java: javatools.Start(t), Server: c.Address(1)}
	run := func(line, want string) {
		t.Helper()
		if out, _ := tools.Run(line); !strings.Contains(out, want) {
			t.Fatalf("%s: want %q in:\n%s", line, want, out)
		}
	}
	run("topics --create --topic t --replica-assignment 4:1:2,1:2:4", "Created")
	const backlog, rate = 24_000_000, 1_000_000
	stopLoad := startLoad(t, c, backlog)

	run("configs --alter --entity-type brokers --entity-name 4 --add-config cordoned.log.dirs=*", "Completed")
	run("topics --create --topic rejected --replica-assignment 4", "cordoned")
	plan := filepath.Join(t.TempDir(), "plan.json")
	if err := os.WriteFile(plan, []byte(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[3,1,2]},
		{"topic":"t","partition":1,"replicas":[1,2,3]}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	reassign, start := "reassign --reassignment-json-file "+plan, time.Now()
	run(reassign+" --execute --throttle 1", "Successfully started")
	run(reassign+" --verify", "still in progress")
	run(fmt.Sprint(reassign, " --execute --additional --throttle ", rate), "Successfully started")
	await(t, "the reassignment", func() bool {
		out, _ := tools.Run(reassign + " --verify")
		return strings.Count(out, "is completed") == 2 && strings.Contains(out, "Clearing")
	})
	// Two leaders send to node 3, so their own rates would allow half of the expected time.
	elapsed := time.Since(start)
	if t.Logf("moved %d bytes in %v", backlog, elapsed); elapsed < backlog/rate*time.Second*3/4 {
		t.Errorf("the reassignment exceeded %d bytes per second", rate)
	}

	c.Stop(4)
	run("cluster unregister --id 4", "no longer registered")
	await(t, "the removal", func() bool {
		out, _ := tools.Run("cluster unregister --id 4")
		return strings.Contains(out, "not registered") || strings.Contains(out, "not currently registered")
	})
	c.CheckAcknowledged(stopLoad()...)
}

func await(t *testing.T, event string, done func() bool) {
	t.Helper()
	for tick, timeout := time.Tick(time.Second), time.After(2*time.Minute); !done(); {
		select {
		case <-tick:
		case <-timeout:
			t.Fatalf("timed out waiting for %s", event)
		}
	}
}

// startLoad writes backlog bytes to topic t, then produces and consumes small records until stop is
// called. Every client error fails the test. stop returns the acknowledged records.
func startLoad(t *testing.T, c *troupetest.Cluster, backlog int) (stop func() []*kgo.Record) {
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ConsumeTopics("t"),
		kgo.RecordDeliveryTimeout(time.Minute), kgo.MetadataMinAge(100*time.Millisecond))
	var acked []*kgo.Record
	consumed := 0
	exchange := func(size int) {
		r := &kgo.Record{Topic: "t", Value: make([]byte, size)}
		_, _ = rand.Read(r.Value)
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Errorf("produce: %v", err)
			return
		}
		for acked = append(acked, r); consumed < len(acked); {
			fetches := client.PollFetches(t.Context())
			if consumed += fetches.NumRecords(); fetches.Err() != nil {
				t.Errorf("consume: %v", fetches.Err())
				return
			}
		}
	}
	for range backlog / 100_000 {
		exchange(100_000)
	}
	var wg sync.WaitGroup
	stopped := make(chan struct{})
	wg.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); !t.Failed(); exchange(1000) {
			select {
			case <-tick:
			case <-stopped:
				return
			}
		}
	})
	stop = sync.OnceValue(func() []*kgo.Record {
		close(stopped)
		wg.Wait()
		t.Logf("produced %d records and consumed %d", len(acked), consumed)
		return acked
	})
	t.Cleanup(func() { stop() })
	return stop
}
