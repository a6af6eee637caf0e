//go:build clients

package clients

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// javaMigration has the members of groups go from the classic protocol to the consumer protocol and
// back, as KIP-848 describes it: one after the other is restarted with the other `group.protocol`,
// while records are written. Each is read once, and the group is of the type that Kafka tells.
func javaMigration(t *testing.T, c *cluster.Cluster) {
	for name, g := range map[string]migration{
		"by-name":    {topics: []string{"migrating"}, subscription: "migrating"},
		"by-pattern": {topics: []string{"matched.one", "matched.two"}, subscription: `^matched\..*`},
		"static":     {topics: []string{"seated"}, subscription: "seated", static: true},
	} {
		t.Run(name, func(t *testing.T) {
			g.Cluster, g.group, g.client = c, "migrates-"+name, javaClient(t, c)
			for _, topic := range g.topics {
				c.CreateTopic(topic, partitions, 3)
			}
			g.run(t)
		})
	}
}

// migration is a group of two.
type migration struct {
	*cluster.Cluster
	client       client
	group        string
	topics       []string
	subscription string
	static       bool // members have a group.instance.id

	members [2]*member
	all     []*member // those that were, too
}

func (g *migration) run(t *testing.T) {
	end := flows(t, g.Cluster, g.topics)
	for i := range g.members {
		g.start(t, i, "classic")
	}
	g.settles(t, "classic")
	for _, step := range []struct {
		member   int
		protocol string
		kind     string // of the group, afterwards
	}{{0, "consumer", "consumer"}, {1, "consumer", "consumer"}, {0, "classic", "consumer"}, {1, "classic", "classic"}} {
		g.members[step.member].stop()
		g.start(t, step.member, step.protocol)
		g.settles(t, step.kind)
	}
	written := end()
	cluster.Eventually(t, settleWithin, fmt.Sprintf("%d records", written), func(context.Context) error {
		if read := len(g.read()); read < written {
			return fmt.Errorf("%d were read", read)
		}
		return nil
	})
	for _, m := range g.members {
		m.stop()
	}
	for value, times := range g.read() {
		if times != 1 {
			t.Errorf("record %s was read %d times", value, times)
		}
	}
}

// start starts the group's first or second member.
func (g *migration) start(t *testing.T, i int, protocol string) {
	t.Helper()
	cmd := g.client.consume(g.subscription, g.group)
	cmd.Env = append(cmd.Environ(), "GROUP_PROTOCOL="+protocol)
	if g.static {
		cmd.Env = append(cmd.Env, "GROUP_INSTANCE_ID=seat-"+strconv.Itoa(i))
	}
	g.members[i] = join(t, cmd)
	g.all = append(g.all, g.members[i])
}

// settles waits until the group is of a type and stable, and then until both members read: who does
// knows of its assignment, and can commit.
func (g *migration) settles(t *testing.T, kind string) {
	t.Helper()
	var before [len(g.members)]int
	cluster.Eventually(t, settleWithin, "a stable group of type "+kind, func(ctx context.Context) error {
		g.goOn(t)
		groups, err := g.Admin().ListGroupsByType(ctx, []string{kind})
		if state := groups[g.group].State; err != nil || state != "Stable" {
			return fmt.Errorf("%q, %v", state, err)
		}
		for i, m := range g.members {
			if before[i] = len(m.records()); before[i] == 0 {
				return fmt.Errorf("a member has read nothing: %s", m)
			}
		}
		return nil
	})
	cluster.Eventually(t, settleWithin, "both members to read", func(context.Context) error {
		g.goOn(t)
		for i, m := range g.members {
			if len(m.records()) == before[i] {
				return fmt.Errorf("one does not: %s", m)
			}
		}
		return nil
	})
}

// goOn ends the test if a member has ended.
func (g *migration) goOn(t *testing.T) {
	t.Helper()
	for _, m := range g.members {
		if m.ended() {
			t.Fatalf("a member ended: %s", m)
		}
	}
}

// read counts how often each record was read.
func (g *migration) read() map[string]int {
	times := map[string]int{}
	for _, m := range g.all {
		for _, r := range m.records() {
			times[r.value]++
		}
	}
	return times
}

// flows writes numbered records to topics in turn, until it is told to end; it then says how many.
func flows(t *testing.T, c *cluster.Cluster, topics []string) (end func() int) {
	t.Helper()
	client := c.Client(kgo.RecordDeliveryTimeout(settleWithin))
	ctx, stop := context.WithCancel(context.Background())
	done, written := make(chan struct{}), 0
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			r := &kgo.Record{Topic: topics[written%len(topics)], Key: fmt.Append(nil, written), Value: fmt.Append(nil, written)}
			if err := client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			written++
		}
	}()
	end = func() int { stop(); <-done; return written }
	t.Cleanup(func() { end() })
	return end
}
