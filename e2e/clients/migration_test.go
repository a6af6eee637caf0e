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
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testJavaMigration migrates groups from the classic to the consumer protocol and back (KIP-848)
// with rolling restarts under load. Each record must be consumed once, and the group type must
// match Kafka's behavior.
func testJavaMigration(t *testing.T, c *cluster.Cluster) {
	for name, g := range map[string]migratingGroup{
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

// migratingGroup is a two-member group that changes protocol.
type migratingGroup struct {
	*cluster.Cluster
	client       client
	group        string
	topics       []string
	subscription string
	static       bool // members have a group.instance.id

	members [2]*clientProcess
	all     []*clientProcess // includes stopped members
}

func (g *migratingGroup) run(t *testing.T) {
	end := produceContinuously(t, g.Cluster, g.topics)
	for i := range g.members {
		g.startMember(t, i, "classic")
	}
	g.waitStable(t, "classic")
	for _, step := range []struct {
		member   int
		protocol string
		kind     string // expected group type after the step
	}{{0, "consumer", "consumer"}, {1, "consumer", "consumer"}, {0, "classic", "consumer"}, {1, "classic", "classic"}} {
		g.members[step.member].stop()
		g.startMember(t, step.member, step.protocol)
		g.waitStable(t, step.kind)
	}
	written := end()
	polltest.Within(t, waitTimeout, fmt.Sprintf("%d records", written), func(context.Context) error {
		if read := len(g.deliveryCounts()); read < written {
			return fmt.Errorf("consumed %d records", read)
		}
		return nil
	})
	for _, m := range g.members {
		m.stop()
	}
	for value, times := range g.deliveryCounts() {
		if times != 1 {
			t.Errorf("record %s was read %d times", value, times)
		}
	}
}

// startMember starts member i with the given group protocol.
func (g *migratingGroup) startMember(t *testing.T, i int, protocol string) {
	t.Helper()
	cmd := g.client.consume(g.subscription, g.group)
	cmd.Env = append(cmd.Environ(), "GROUP_PROTOCOL="+protocol)
	if g.static {
		cmd.Env = append(cmd.Env, "GROUP_INSTANCE_ID=seat-"+strconv.Itoa(i))
	}
	g.members[i] = startClient(t, cmd)
	g.all = append(g.all, g.members[i])
}

// waitStable waits until the group is stable with type kind and both members consume a record,
// which shows that they have their assignments and can commit.
func (g *migratingGroup) waitStable(t *testing.T, kind string) {
	t.Helper()
	var before [len(g.members)]int
	polltest.Within(t, waitTimeout, "a stable group of type "+kind, func(ctx context.Context) error {
		g.requireRunning(t)
		groups, err := g.Admin().ListGroupsByType(ctx, []string{kind})
		if state := groups[g.group].State; err != nil || state != "Stable" {
			return fmt.Errorf("%q, %v", state, err)
		}
		for i, m := range g.members {
			if before[i] = len(m.records()); before[i] == 0 {
				return fmt.Errorf("member has consumed no records: %s", m)
			}
		}
		return nil
	})
	polltest.Within(t, waitTimeout, "both members to read", func(context.Context) error {
		g.requireRunning(t)
		for i, m := range g.members {
			if len(m.records()) == before[i] {
				return fmt.Errorf("member has consumed no new records: %s", m)
			}
		}
		return nil
	})
}

// requireRunning fails the test if a member has exited.
func (g *migratingGroup) requireRunning(t *testing.T) {
	t.Helper()
	for _, m := range g.members {
		if m.hasExited() {
			t.Fatalf("consumer exited: %s", m)
		}
	}
}

// deliveryCounts returns the number of deliveries of each record value.
func (g *migratingGroup) deliveryCounts() map[string]int {
	times := map[string]int{}
	for _, m := range g.all {
		for _, r := range m.records() {
			times[r.value]++
		}
	}
	return times
}

// produceContinuously produces numbered records to topics in round-robin order. The returned
// function stops it and returns the record count.
func produceContinuously(t *testing.T, c *cluster.Cluster, topics []string) (end func() int) {
	t.Helper()
	client := c.Client(kgo.RecordDeliveryTimeout(waitTimeout))
	ctx, stop := context.WithCancel(context.Background())
	done, written := make(chan struct{}), 0
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			r := &kgo.Record{
				Topic: topics[written%len(topics)],
				Key:   fmt.Append(nil, written),
				Value: fmt.Append(nil, written),
			}
			if err := client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			written++
		}
	}()
	end = func() int {
		stop()
		<-done
		return written
	}
	t.Cleanup(func() { end() })
	return end
}
