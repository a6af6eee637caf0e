//go:build long

package rebalance_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/rebalance"
)

// The groups are divided equally among the four group types.
const (
	groups  = 100
	members = 100 // per group
)

// stormFixture holds the groups and members of a simulation.
type stormFixture struct {
	*simulation
	t       *testing.T
	groups  []*rebalance.Group
	members [][]*rebalance.Member // by group
}

// Within one second, 10,000 members join 100 groups. Half then leave during a coordinator failover.
// Every remaining member must receive an assignment, and no exclusive partition may ever have two
// owners.
func TestRebalanceStormConverges(t *testing.T) {
	c := &stormFixture{
		simulation: newSimulation(rebalance.Topic{Name: "t", ID: [16]byte{1}, Partitions: members}),
		t:          t,
	}
	for i := range groups {
		name := rebalance.Kinds()[i%len(rebalance.Kinds())]
		c.groups, c.members =
			append(c.groups, rebalance.NewGroup(fmt.Sprint(name, "-", i), name, c.topic)), append(c.members, nil)
	}
	c.join(members)
	c.runUntilAssigned("joined", 30*time.Second)
	c.leave(members / 2)
	c.run(10) // Process some of the leave requests and commit some of their writes.
	if err := c.failOver(); err != nil {
		t.Fatal(err)
	}
	c.runUntilAssigned("left", 90*time.Second)
}

// join schedules n new members per group over one second.
func (f *stormFixture) join(n int) {
	for i, g := range f.groups {
		for k := range n {
			m := g.Join(fmt.Sprintf("%s-%d-%d", g.Name, f.now, k))
			f.members[i] = append(f.members[i], m)
			f.after(int64(1000*k/n), func() { f.driveMember(m) })
		}
	}
}

// leave schedules leave requests for n members per group over 20 ms.
func (f *stormFixture) leave(n int) {
	for i, g := range f.groups {
		for k, m := range f.members[i][:n] {
			f.after(int64(20*k/n), func() {
				g.Remove(m)
				f.departed[m] = true
				f.dispatch(m.LeaveRequest(), func(kmsg.Response) {})
			})
		}
		f.members[i] = f.members[i][n:]
	}
}

// runUntilAssigned advances virtual time until all members and partitions are assigned.
func (f *stormFixture) runUntilAssigned(after string, timeout time.Duration) {
	f.t.Helper()
	since, wrote, began := f.now, len(f.log), time.Now()
	took := make(map[string]int64)
	for idle := 1; idle > 0; {
		idle = 0
		for i, g := range f.groups {
			n, err := g.CountUnassigned(time.Time{})
			if err != nil {
				f.t.Fatal(err)
			}
			if idle += n; n > 0 {
				took[rebalance.Kinds()[i%len(rebalance.Kinds())]] = f.now - since
			}
		}
		if f.now-since > timeout.Milliseconds() {
			f.t.Fatalf("%s after members %s, %d members or partitions are unassigned: %v", timeout, after, idle, took)
		}
		f.run(100)
	}
	f.t.Logf("converged %v ms after members %s: %d records, %s", took, after, len(f.log)-wrote, time.Since(began))
}
