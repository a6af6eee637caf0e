package rebalance_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/rebalance"
)

// sizes of the storm: a quarter of the groups is of each kind.
const (
	groups  = 100
	members = 100 // of each
)

// crowd are the groups of a world, and who lives in them.
type crowd struct {
	*world
	t      *testing.T
	groups []*rebalance.Group
	in     [][]*rebalance.Member // by group
}

// TestARebalanceStormSettles: 10,000 members of 100 groups of every kind join within a second, then
// half of each group leaves at once while another coordinator takes over. Once calm everybody has
// something to read, and no partition ever has two owners.
func TestARebalanceStormSettles(t *testing.T) {
	longtest.Require(t)
	c := &crowd{world: newWorld(rebalance.Topic{Name: "t", ID: [16]byte{1}, Partitions: members}), t: t}
	for i := range groups {
		name := rebalance.Kinds()[i%len(rebalance.Kinds())]
		c.groups, c.in = append(c.groups, rebalance.NewGroup(fmt.Sprint(name, "-", i), name, c.topic)), append(c.in, nil)
	}
	c.join(members)
	c.settles("joined", 30*time.Second)
	c.leave(members / 2)
	c.run(10) // some of them were heard, and some writes are committed
	if err := c.change(); err != nil {
		t.Fatal(err)
	}
	c.settles("left", 90*time.Second)
}

// join has so many members come to each group within a second.
func (c *crowd) join(n int) {
	for i, g := range c.groups {
		for k := range n {
			m := g.Join(fmt.Sprintf("%s-%d-%d", g.Name, c.now, k))
			c.in[i] = append(c.in[i], m)
			c.after(int64(1000*k/n), func() { c.live(m) })
		}
	}
}

// leave has so many members of each group say that they leave, within 20 ms.
func (c *crowd) leave(n int) {
	for i, g := range c.groups {
		for k, m := range c.in[i][:n] {
			c.after(int64(20*k/n), func() {
				g.Gone(m)
				c.gone[m] = true
				c.ask(m.Leave(), func(kmsg.Response) {})
			})
		}
		c.in[i] = c.in[i][n:]
	}
}

// settles lets time pass until everybody has something.
func (c *crowd) settles(after string, within time.Duration) {
	c.t.Helper()
	since, wrote, began := c.now, len(c.log), time.Now()
	took := make(map[string]int64)
	for idle := 1; idle > 0; {
		idle = 0
		for i, g := range c.groups {
			n, err := g.Idle(time.Time{})
			if err != nil {
				c.t.Fatal(err)
			}
			if idle += n; n > 0 {
				took[rebalance.Kinds()[i%len(rebalance.Kinds())]] = c.now - since
			}
		}
		if c.now-since > within.Milliseconds() {
			c.t.Fatalf("%s after half of them %s, %d members or partitions are idle: %v", within, after, idle, took)
		}
		c.run(100)
	}
	c.t.Logf("everybody reads %v ms after they %s: %d records, %s", took, after, len(c.log)-wrote, time.Since(began))
}
