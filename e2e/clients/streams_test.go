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
)

// streamsProtocol counts words with an application whose coordinator gives it its tasks (KIP-1071):
// one instance, then three more, of which one is killed, and a node. Kafka's tool shows the group.
func streamsProtocol(t *testing.T, c *cluster.Cluster) {
	const lines, words, app = 1500, 40, "word-count-protocol"
	start, j := compileExactlyOnce(t, c), newJVM(t, c)
	c.CreateTopic("protocol.in", partitions, 3)
	c.CreateTopic("protocol.out", partitions, 3)
	half := func(from int) {
		produceNumbered(t, c, "protocol.in", lines/2, func(i int) string { return fmt.Sprintf("w%d w%d", (from+i)%words, ((from+i)/words)%words) })
	}
	half(0)
	var all []*member
	count := func(name string) *member {
		m := join(t, start("words", app, "protocol.in", "protocol.out", filepath.Join(t.TempDir(), name), "streams"))
		all = append(all, m)
		return m
	}
	one := count("one")
	readCommitted(t, c, "protocol.out", lines/20)
	count("two")
	count("three")
	killClientAndNode(t, c, "protocol.out", lines/10, one, func() *member { return count("four") })
	half(lines / 2)
	checkWordCounts(t, c, "protocol.out", lines, words)

	groups := func(args ...string) string {
		t.Helper()
		return j.expectOutput(t, j.toolCommand("org.apache.kafka.tools.streams.StreamsGroupCommand", args...))
	}
	if out := groups("--list"); !strings.Contains(out, app) {
		t.Errorf("the group is not there: %s", out)
	}
	if out := groups("--describe", "--group", app, "--state"); !strings.Contains(out, "sticky Stable 3") {
		t.Errorf("three members are there: %s", out)
	}
	if out := groups("--describe", "--group", app, "--topology"); !strings.Contains(out, "(topic: protocol.out)") {
		t.Errorf("the topology is not described: %s", out)
	}
	for _, m := range all {
		_ = m.cmd.Process.Kill()
		<-m.done.Done()
	}
}

// streamsScale has an application with some state go from one instance to two: tasks move when
// their state is there, and none waits for it. With warm-up tasks turned off they do, so the test
// would see it.
func streamsScale(t *testing.T, c *cluster.Cluster) {
	if moved, waited := scaled(t, c, "warm", "2"); moved == 0 || waited > scaleLag {
		t.Errorf("%d tasks moved, and waited for %d records", moved, waited)
	}
	if moved, waited := scaled(t, c, "cold", "0"); moved == 0 || waited < scaleWords/2 {
		t.Errorf("without warm-up tasks %d tasks moved, and waited for %d records", moved, waited)
	}
}

// scaleLag is what may be missing of the state of a task that moves, of all that move together.
const scaleLag, scaleWords = 500, 20_000

// scaled counts words with one instance, and then with two. It returns how many tasks moved to the
// second one, and for how many records of their states they waited.
func scaled(t *testing.T, c *cluster.Cluster, name, warmups string) (moved, waited int) {
	t.Helper()
	start, j := compileExactlyOnce(t, c), newJVM(t, c)
	in, out, app := name+".in", name+".out", "word-count-"+name
	c.CreateTopic(in, partitions, 3)
	c.CreateTopic(out, partitions, 3)
	j.expectOutput(t, j.toolCommand(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name", app, "--add-config",
		"streams.num.warmup.replicas="+warmups+",streams.acceptable.recovery.lag=50"))
	count := func(as string) *member {
		return join(t, start("words", app, in, out, filepath.Join(t.TempDir(), as), "streams"))
	}
	produceNumbered(t, c, in, scaleWords, func(i int) string { return fmt.Sprint("w", i) })
	count("one")
	readCommitted(t, c, out, scaleWords)
	works(t, c, app, 1)
	two := count("two")
	works(t, c, app, 2)
	produceNumbered(t, c, in, partitions*20, func(i int) string { return fmt.Sprint("w", i) })
	readCommitted(t, c, out, scaleWords+partitions*20)
	two.mu.Lock()
	defer two.mu.Unlock()
	for _, line := range two.odd {
		var partition, records int
		if _, err := fmt.Sscanf(line, "restored %d %d", &partition, &records); err == nil {
			moved, waited = moved+1, waited+records
		}
	}
	return moved, waited
}

// works waits until an application has so many instances, each of which does as many tasks as the
// others, restores none of them, and is to have nothing else.
func works(t *testing.T, c *cluster.Cluster, app string, instances int) {
	t.Helper()
	client := c.Client()
	cluster.Eventually(t, 3*waitTimeout, app, func(ctx context.Context) error {
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = []string{app}
		at := kadm.NewClient(client).FindGroupCoordinators(ctx, app)[app]
		if at.Err != nil {
			return at.Err
		}
		resp, err := client.Broker(int(at.NodeID)).Request(ctx, r)
		if err != nil {
			return err
		}
		group := resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]
		if group.State != "Stable" || len(group.Members) != instances {
			return fmt.Errorf("%d members, %s", len(group.Members), group.State)
		}
		for _, m := range group.Members {
			does := tasksIn(m.Assignment.ActiveTasks)
			if !maps.Equal(does, tasksIn(m.TargetAssignment.ActiveTasks)) || len(does) != 2*partitions/instances {
				return fmt.Errorf("%s has %+v of %+v", m.MemberID, m.Assignment, m.TargetAssignment)
			}
			for _, s := range m.TaskOffsets {
				if does[fmt.Sprint(s.SubtopologyID, "_", s.Partition)] {
					return fmt.Errorf("%s restores %+v", m.MemberID, s)
				}
			}
		}
		return nil
	})
}

func tasksIn(all []kmsg.TaskIDs) map[string]bool {
	in := make(map[string]bool)
	for _, t := range all {
		for _, index := range t.Partitions {
			in[fmt.Sprint(t.SubtopologyID, "_", index)] = true
		}
	}
	return in
}
