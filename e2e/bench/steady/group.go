package steady

import (
	"context"
	"crypto/rand"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/rebalance"
)

// measureRebalances returns the seconds until a KIP-848 group is fully assigned after one member per
// partition joins, and after one member leaves.
func (t *target) measureRebalances(topic string, size int32) (join, leave float64) {
	topics, err := t.admin.ListTopics(t.ctx, topic)
	t.check(err, "describe "+topic)
	group := rebalance.NewGroup(topic+"-members", "consumer",
		rebalance.Topic{Name: topic, ID: topics[topic].ID, Partitions: size})

	var coordinator kgo.Opt
	t.eventually(requestTimeout, "find the group coordinator", func(ctx context.Context) error {
		found := t.admin.FindGroupCoordinators(ctx, group.Name)[group.Name]
		coordinator = kgo.SeedBrokers(net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port))))
		return found.Err
	})

	start := time.Now()
	members := make([]*rebalance.Member, size)
	loads := make([]*load, size)
	for i := range members {
		members[i] = group.Join(rand.Text())
		loads[i] = t.startMember(members[i], t.newClient(coordinator))
		defer loads[i].stop()
	}
	join = t.awaitAssignment(group, start, loads)

	// Stopping a member closes its client, so the request to leave needs another.
	cl := t.newClient(coordinator)
	defer cl.Close()
	start = time.Now()
	loads[0].stop()
	group.Remove(members[0])
	_, err = cl.SeedBrokers()[0].Request(t.ctx, members[0].LeaveRequest())
	t.check(err, "leave the group")
	return join, t.awaitAssignment(group, start, loads[1:])
}

// startMember sends m's heartbeats to the client's seed broker. Like the Java consumer, it sends
// them at the coordinator's interval and immediately after an assignment change.
func (t *target) startMember(m *rebalance.Member, cl *kgo.Client) *load {
	return t.startLoad("member", func(l *load, cl *kgo.Client) {
		resp, err := cl.SeedBrokers()[0].Request(l.ctx, m.NextRequest())
		if err != nil {
			l.fail(err)
			return
		}
		select {
		case <-time.After(m.HandleResponse(time.Now(), resp)):
		case <-l.ctx.Done():
		}
	}, cl)
}

// awaitAssignment returns the seconds from start until every partition has an owner and every member
// owns a partition.
func (t *target) awaitAssignment(group *rebalance.Group, start time.Time, members []*load) float64 {
	for ; time.Since(start) < requestTimeout; t.pause(2 * time.Millisecond) {
		for _, l := range members {
			t.check(context.Cause(l.ctx), "send a heartbeat")
		}

		unassigned, err := group.CountUnassigned(time.Time{})
		t.check(err, "rebalance")
		if unassigned == 0 {
			return time.Since(start).Seconds()
		}
	}
	t.Fatalf("group %s was not fully assigned within %s", group.Name, requestTimeout)
	return 0
}
