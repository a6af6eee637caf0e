//go:build clients

package clients

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testStreamsProtocol runs a word count with broker-side task assignment (KIP-1071) while instances
// join and an instance and a node are killed. It then describes the group with Kafka's tool.
func testStreamsProtocol(t *testing.T, c *cluster.Cluster) {
	const lines, words, app = 1500, 40, "word-count-protocol"
	start, j := compileExactlyOnce(t, c), newJVM(t, c)
	c.CreateTopic("protocol.in", partitions, 3)
	c.CreateTopic("protocol.out", partitions, 3)
	produceHalf := func(from int) {
		produceNumbered(t, c, "protocol.in", lines/2, func(i int) string {
			return fmt.Sprintf("w%d w%d", (from+i)%words, ((from+i)/words)%words)
		})
	}
	produceHalf(0)
	var all []*clientProcess
	count := func(name string) *clientProcess {
		m := startClient(t,
			start("words", app, "protocol.in", "protocol.out", filepath.Join(t.TempDir(), name), "streams"))
		all = append(all, m)
		return m
	}
	one := count("one")
	readCommitted(t, c, "protocol.out", lines/20)
	count("two")
	count("three")
	killClientAndNode(t, c, "protocol.out", lines/10, one, func() *clientProcess { return count("four") })
	produceHalf(lines / 2)
	checkWordCounts(t, c, "protocol.out", lines, words)

	groups := func(args ...string) string {
		t.Helper()
		return j.expectOutput(t, j.toolCommand("org.apache.kafka.tools.streams.StreamsGroupCommand", args...))
	}
	if out := groups("--list"); !strings.Contains(out, app) {
		t.Errorf("group is not listed: %s", out)
	}
	if out := groups("--describe", "--group", app, "--state"); !strings.Contains(out, "sticky Stable 3") {
		t.Errorf("want a stable group with three members, got: %s", out)
	}
	if out := groups("--describe", "--group", app, "--topology"); !strings.Contains(out, "(topic: protocol.out)") {
		t.Errorf("the topology is not described: %s", out)
	}
	for _, m := range all {
		_ = m.cmd.Process.Kill()
		<-m.done.Done()
	}
}

// testStreamsScaleOut checks that warm-up tasks restore state before tasks move to a new instance.
// A control run without warm-up tasks confirms that the test detects restoration.
func testStreamsScaleOut(t *testing.T, c *cluster.Cluster) {
	if moved, restored := scaleOutStreams(t, c, "warm", "2"); moved == 0 || restored > maxRestoredRecords {
		t.Errorf("with warm-up: %d tasks moved and restored %d records, want moves with little restoration",
			moved, restored)
	}
	const minTaskRecords = scaleWords / partitions * 9 / 10 // hashing divides the words unevenly
	if moved, restored := scaleOutStreams(t, c, "cold", "0"); moved == 0 || restored < moved*minTaskRecords {
		t.Errorf("without warm-up: %d tasks moved and restored %d records, want moves with full restoration",
			moved, restored)
	}
}

// maxRestoredRecords limits the total records that warmed-up tasks restore after moving. scaleWords
// is the input size.
const maxRestoredRecords, scaleWords = 500, 20_000

// scaleOutStreams scales a word count from one instance to two. It returns the number of moved
// tasks and of records they restored before running.
func scaleOutStreams(t *testing.T, c *cluster.Cluster, name, warmups string) (moved, restored int) {
	t.Helper()
	start, j := compileExactlyOnce(t, c), newJVM(t, c)
	in, out, app := name+".in", name+".out", "word-count-"+name
	c.CreateTopic(in, partitions, 3)
	c.CreateTopic(out, partitions, 3)
	j.expectOutput(t,
		j.toolCommand(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name", app, "--add-config",
			"streams.num.warmup.replicas="+warmups+",streams.acceptable.recovery.lag=50"))
	count := func(as string) *clientProcess {
		return startClient(t, start("words", app, in, out, filepath.Join(t.TempDir(), as), "streams"))
	}
	produceNumbered(t, c, in, scaleWords, func(i int) string { return fmt.Sprint("w", i) })
	count("one")
	readCommitted(t, c, out, scaleWords)
	waitStreamsBalanced(t, c, app, 1)
	two := count("two")
	waitStreamsBalanced(t, c, app, 2)
	produceNumbered(t, c, in, partitions*20, func(i int) string { return fmt.Sprint("w", i) })
	readCommitted(t, c, out, scaleWords+partitions*20)
	two.mu.Lock()
	defer two.mu.Unlock()
	for _, line := range two.otherLines {
		var partition, records int
		if _, err := fmt.Sscanf(line, "restored %d %d", &partition, &records); err == nil {
			moved, restored = moved+1, restored+records
		}
	}
	return moved, restored
}

// waitStreamsBalanced waits until all instances have reached equally sized target assignments and
// no active task is restoring.
func waitStreamsBalanced(t *testing.T, c *cluster.Cluster, app string, instances int) {
	t.Helper()
	client := c.Client()
	polltest.Within(t, 3*waitTimeout, app, func(ctx context.Context) error {
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = []string{app}
		coordinator := kadm.NewClient(client).FindGroupCoordinators(ctx, app)[app]
		if coordinator.Err != nil {
			return coordinator.Err
		}
		resp, err := client.Broker(int(coordinator.NodeID)).Request(ctx, r)
		if err != nil {
			return err
		}
		group := resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]
		if group.State != "Stable" || len(group.Members) != instances {
			return fmt.Errorf("%d members, %s", len(group.Members), group.State)
		}
		for _, m := range group.Members {
			active := taskSet(m.Assignment.ActiveTasks)
			if !maps.Equal(active, taskSet(m.TargetAssignment.ActiveTasks)) || len(active) != 2*partitions/instances {
				return fmt.Errorf("member %s has assignment %+v, target %+v",
					m.MemberID, m.Assignment, m.TargetAssignment)
			}
			for _, s := range m.TaskOffsets {
				if active[fmt.Sprint(s.SubtopologyID, "_", s.Partition)] {
					return fmt.Errorf("member %s is still restoring %+v", m.MemberID, s)
				}
			}
		}
		return nil
	})
}

func taskSet(all []kmsg.TaskIDs) map[string]bool {
	in := make(map[string]bool)
	for _, t := range all {
		for _, index := range t.Partitions {
			in[fmt.Sprint(t.SubtopologyID, "_", index)] = true
		}
	}
	return in
}
