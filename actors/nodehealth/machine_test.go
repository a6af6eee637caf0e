package nodehealth

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

type nodeID = metadata.NodeID

// cluster exchanges encoded reports between machines. Node IDs are indexes.
type cluster struct {
	t     *testing.T
	nodes []*testNode
	cuts  map[[2]nodeID]bool // from, to
}

type testNode struct {
	*Machine
	in                  Input
	paused, bulkBlocked bool
	reconnects          int
}

func newCluster(t *testing.T, size, metaLeader nodeID) *cluster {
	c := &cluster{t: t, cuts: map[[2]nodeID]bool{}}
	for id := range size {
		n := &testNode{Machine: NewMachine(id)}
		n.in = Input{MetaLeader: metaLeader, HasStalledLeader: func() bool { return true }}
		for other := range size {
			if other != id {
				n.in.Members = append(n.in.Members, other)
				n.SetConnected(other, true)
			}
		}
		c.nodes = append(c.nodes, n)
	}
	c.run(minHoldDown)
	return c
}

func (c *cluster) run(d rounds) {
	for range d {
		for _, n := range c.nodes {
			if !n.paused {
				c.runRound(n)
			}
		}
	}
}

func (c *cluster) runRound(n *testNode) {
	in := n.in
	if in.MetaLeader != n.self && !n.peer(in.MetaLeader).alive() {
		in.MetaLeader = -1
	}
	a := n.Round(in)
	if n.reconnects += len(a.Reconnect); !a.SendReport {
		return
	}
	r, err := DecodeReport(n.Report().Encode())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, id := range n.Connected() {
		if to := c.nodes[id]; !c.cuts[[2]nodeID{n.self, id}] {
			to.ObserveControl(n.self)
			to.ObserveReport(n.self, r)
			if a.ProbeBulk && !n.bulkBlocked {
				to.ObserveBulk(n.self)
			}
		}
	}
}

func (c *cluster) cut(a nodeID, others ...nodeID) {
	for _, b := range others {
		c.cuts[[2]nodeID{a, b}], c.cuts[[2]nodeID{b, a}] = true, true
	}
}

// expectUnhealthy checks which nodes consider themselves unhealthy.
func (c *cluster) expectUnhealthy(want ...nodeID) {
	c.t.Helper()
	var got []nodeID
	for _, n := range c.nodes {
		if !n.View().Local().Serving() {
			got = append(got, n.self)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%d nodes with cuts %v: got unhealthy nodes %v, want %v", len(c.nodes), c.cuts, got, want)
	}
}

// status returns node 0's status of node 1.
func (c *cluster) status() Status { return c.nodes[0].View().Of(1) }

func TestSilentPeerIsDownBeforeItIsDisconnected(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.nodes[1].paused = true
	if c.run(second); !c.status().Alive() {
		t.Error("the peer is down after 1 s")
	}
	if c.run(3); c.status().Alive() || c.nodes[0].reconnects != 0 {
		t.Errorf("after 1.6 s: got %+v and %d reconnects, want down and 0", c.status(), c.nodes[0].reconnects)
	}
	c.run(3 * second)
	c.nodes[0].SetConnected(1, true) // a connection without traffic is no sign of life
	if c.status().DownFor != 3*time.Second || c.nodes[0].reconnects != 1 {
		t.Errorf("got %+v and %d reconnects, want down for 3 s and 1", c.status(), c.nodes[0].reconnects)
	}
	c.nodes[1].paused = false
	for range 10 * second {
		c.run(1)
		c.expectUnhealthy()
	}
}

func TestOverloadDelaysSuspicionButNotDisconnection(t *testing.T) {
	for overloaded := range 2 {
		c := newCluster(t, 3, 0)
		c.nodes[overloaded].in.Late = true
		if c.run(1); c.nodes[overloaded].View().Local().Overloaded {
			t.Error("one pause counts as overload")
		}
		if c.run(1); c.nodes[2].View().Of(nodeID(overloaded)).Stable() {
			t.Error("an overloaded node receives optional transfers")
		}
		c.nodes[1].paused = true
		if c.run(3 * second); !c.status().Alive() {
			t.Errorf("the peer is down after 3 s, although node %d is overloaded", overloaded)
		}
		if c.nodes[0].SetConnected(1, false); c.status().Alive() {
			t.Error("a disconnected peer is alive")
		}
	}
}

func TestWorstConnectedNodeYields(t *testing.T) {
	for _, size := range longtest.Size([]nodeID{3, 5}, []nodeID{3, 5, 9}) {
		for mask := 1; mask < 1<<(size-1); mask++ {
			for metaLeader := range nodeID(2) {
				checkLostLinks(newCluster(t, size, metaLeader), mask)
			}
		}
	}
}

// checkLostLinks cuts the links of node 0 that mask selects.
func checkLostLinks(c *cluster, mask int) {
	in := &c.nodes[0].in
	lost := slices.DeleteFunc(slices.Clone(in.Members), func(id nodeID) bool { return mask>>(id-1)&1 == 0 })
	c.cut(0, lost...)
	yields, want := nodeID(0), Impaired
	if len(lost) == 1 && lost[0] != in.MetaLeader {
		yields = lost[0]
	} else if len(lost) == len(in.Members) {
		want, in.MetaLeader = Isolated, 1 // Raft deposes an isolated leader
	}
	c.run(10 * second)
	c.expectUnhealthy(yields)
	if got := c.nodes[yields].View().Local(); got.State != want {
		c.t.Fatalf("without links to %v: got %+v, want state %d", lost, got, want)
	}
	clear(c.cuts)
	c.run(5 * second)
	c.expectUnhealthy()
}

func TestYieldingNodeNamesOtherEndOfLink(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.cut(1, 2)
	c.run(10 * second)
	if cause := c.nodes[2].View().Local().Cause; !strings.Contains(cause, "node 1") {
		t.Errorf("got cause %q, want a reference to node 1", cause)
	}
}

// Under packet loss, the links of one node fail in turn.
func TestNodeWithUnreliableLinksLosesTie(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.cut(0, 1)
	c.run(second + 1)
	clear(c.cuts)
	c.cut(0, 2)
	c.run(10 * second)
	for range 2 * unreliablePeriod {
		c.run(1)
		c.expectUnhealthy(0)
	}
}

// When the loss changes direction, node 1 holds a report in which node 0 does not hear it, but
// node 0 counts the link as working until node 1 has noticed the silence.
func TestOutdatedRankOfLossyNodeDoesNotMakePeerYield(t *testing.T) {
	for phase := range 2 * checkInterval {
		for firstLoss := downAfter; firstLoss < 2*downAfter; firstLoss++ {
			c := newCluster(t, 3, 0)
			c.cut(0, 2)
			c.run(2 * second)
			clear(c.cuts)
			c.run(5*second + phase)

			c.cuts[[2]nodeID{1, 0}] = true
			c.run(firstLoss)
			clear(c.cuts)
			c.cuts[[2]nodeID{0, 1}] = true

			for range 10 * second {
				c.run(1)
				if got := c.nodes[1].View().Local(); !got.Serving() {
					t.Fatalf("phase %d, first loss of %d rounds: got %+v, want a healthy node 1", phase, firstLoss, got)
				}
			}
		}
	}
}

func TestRankExcludesConnectionWithoutReport(t *testing.T) {
	n := newCluster(t, 3, 0).nodes[0]

	n.SetConnected(1, false)
	n.SetConnected(1, true)
	n.ObserveControl(1)

	if got := n.rank().reached; got != 1 {
		t.Errorf("got %d working links, want 1", got)
	}
}

// The elections start only when one end of the link has yielded.
func TestFailoverPeriodCoversUndecidedLink(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.cut(0, 1)

	// Node 1 must yield, but restarts its count of checks whenever it loses its witness.
	for range 3 {
		c.run(4 * second)
		c.nodes[1].peer(0).brokenChecks = 0
	}
	c.run(second)
	c.expectUnhealthy()
	if !c.nodes[0].View().FailingOver {
		t.Error("the failover period has ended before either end has yielded")
	}

	c.run(10*second + failoverPeriod)
	c.expectUnhealthy(1)
	if c.nodes[0].View().FailingOver {
		t.Error("the failover period continues although node 1 has yielded")
	}
}

func TestHoldDownGrowsAndDecays(t *testing.T) {
	c := newCluster(t, 3, 0)
	restart := func(seconds int) {
		t.Helper()
		c.nodes[0].SetConnected(1, false)
		c.nodes[0].SetConnected(1, true)
		if s := c.status(); s.HoldDown != time.Duration(seconds)*time.Second || s.Stable() {
			t.Fatalf("got %+v, want a hold-down of %d s", s, seconds)
		}
		if c.run(rounds(seconds) * second); !c.status().Stable() {
			t.Fatalf("not stable after the hold-down: %+v", c.status())
		}
	}
	for _, seconds := range []int{2, 8, 16, 32, 64, 128, 256, 300, 300} {
		restart(seconds)
		c.nodes[0].ObserveShutdown(1)
		restart(2)
	}
	c.run(maxFailures * forgiveInterval)
	restart(2)
}

func TestIsolatedNodeDoesNotHoldPeersDown(t *testing.T) {
	c := newCluster(t, 3, 1)
	for range 3 {
		c.cut(0, 1, 2)
		c.run(5 * second)
		clear(c.cuts)
		c.run(5 * second)
	}
	if other := c.nodes[1].View().Of(0); !c.status().Stable() || other.Stable() {
		t.Errorf("got %+v for the peer and %+v for the isolated node, want only the peer stable", c.status(), other)
	}
}

func (c *cluster) setDiskMillis(all ...time.Duration) {
	for i, ms := range all {
		c.nodes[i].in.DiskWait, c.nodes[i].in.DiskLatency = ms*time.Millisecond, ms*time.Millisecond
	}
}

func TestPeersLearnOfLocalFaults(t *testing.T) {
	for name, test := range map[string]struct {
		inject func(c *cluster, check int)
		want   fault
	}{
		"slow disk":            {func(c *cluster, _ int) { c.setDiskMillis(5, 2000, 5) }, faultDisk},
		"moderately slow disk": {func(c *cluster, _ int) { c.setDiskMillis(1, 900, 1) }, noFault},
		"all disks slow":       {func(c *cluster, _ int) { c.setDiskMillis(2000, 9000, 3000) }, noFault},
		"no fast majority":     {func(c *cluster, _ int) { c.setDiskMillis(2000, 2000, 5) }, noFault},
		"brief stalls":         {func(c *cluster, i int) { c.setDiskMillis(5, time.Duration(i%5*1000), 5) }, noFault},
		"blocked bulk":         {func(c *cluster, _ int) { c.nodes[1].bulkBlocked = true }, faultBulk},
		"slow bulk":            {func(c *cluster, i int) { c.nodes[1].bulkBlocked = i%3 != 0 }, noFault},
		"peer down":            {func(c *cluster, _ int) { c.nodes[2].paused = true }, noFault},
		"stuck component":      {func(c *cluster, _ int) { c.nodes[1].in.Fault = "stuck" }, faultComponent},
		"rejects clients":      {func(c *cluster, _ int) { c.nodes[1].in.Rejection = RejectsSome }, faultRejection},
		"rejects all clients":  {func(c *cluster, _ int) { c.nodes[1].in.Rejection = RejectsAll }, faultClosed},
		"brief rejections":     {func(c *cluster, i int) { c.nodes[1].in.Rejection = Rejection(i % 2) }, noFault},
		"stale metadata":       {func(c *cluster, _ int) { c.nodes[1].ObserveMetadata(5, 6) }, faultStale},
		"stale without bulk traffic": {
			inject: func(c *cluster, _ int) {
				c.nodes[0].bulkBlocked = true
				c.nodes[1].ObserveMetadata(5, 6)
			},
			want: faultStaleNoBulk,
		},
	} {
		c := newCluster(t, 3, 0)
		for check := 0; check < 40 && c.status().CanLead(); check++ {
			test.inject(c, check)
			c.run(checkInterval)
		}
		if s := c.status(); s.State != test.want.state() || s.Cause != test.want.cause() {
			t.Errorf("%s: got %+v, want cause %q", name, s, test.want.cause())
		}
	}
}

func TestDiskRequiresSustainedRecovery(t *testing.T) {
	c := newCluster(t, 3, 0)
	for _, step := range []struct {
		checks rounds
		ms     time.Duration
	}{{6, 2000}, {30, 500}, {9, 5}, {1, 500}, {9, 5}} {
		c.setDiskMillis(5, step.ms, 5)
		c.run(step.checks * checkInterval)
		c.expectUnhealthy(1)
	}
	c.run(checkInterval)
	c.expectUnhealthy()
}

// newPartlyStoppedCluster returns a cluster in which only nodes 0 to 2 are running.
func newPartlyStoppedCluster(t *testing.T, size nodeID) *cluster {
	c := newCluster(t, size, 0)
	for _, n := range c.nodes[3:] {
		n.paused = true
	}
	c.run(3 * second)
	return c
}

func TestStoppedNodesDoNotHideFaults(t *testing.T) {
	for _, size := range []nodeID{4, 6, 9} {
		c := newPartlyStoppedCluster(t, size)
		c.setDiskMillis(2000, 2000, 5)
		c.run(20 * second)
		c.expectUnhealthy()
		c.setDiskMillis(5, 2000, 5)
		c.run(7 * second)
		c.expectUnhealthy(1)

		c = newPartlyStoppedCluster(t, size)
		c.nodes[1].bulkBlocked = true
		c.run(7 * second)
		c.expectUnhealthy(1)
	}
}

func TestMetadataQuorumIsNotIsolatedDuringElection(t *testing.T) {
	c, meta := newPartlyStoppedCluster(t, 7), &metadata.Partition{}
	for id := range nodeID(5) {
		meta.Replicas = append(meta.Replicas, metadata.Replica{Node: id, Role: metadata.Voter})
	}
	for _, n := range c.nodes {
		n.in.Meta, n.in.MetaLeader = meta, -1
	}
	c.run(5 * second)
	c.expectUnhealthy()
	c.nodes[2].paused = true
	c.run(5 * second)
	c.expectUnhealthy(0, 1)
}

func TestLeadershipDoesNotReturnToRestartedNodeThatRejectsClients(t *testing.T) {
	c := newCluster(t, 3, 0)
	c.nodes[0].SetConnected(1, false)
	c.nodes[0].SetConnected(1, true)
	c.nodes[1].in.Rejection = RejectsAll

	for round := range 2 * minHoldDown {
		c.run(1)
		if s := c.status(); s.Stable() {
			t.Fatalf("round %d: got %+v, want a node that receives no leadership", round, s)
		}
	}

	if s := c.status(); !s.RejectsAllClients {
		t.Errorf("got %+v, want a node that rejects all clients", s)
	}

	c.nodes[1].in.Rejection = RejectsNone
	c.run(2 * minHoldDown)
	if s := c.status(); !s.Stable() {
		t.Errorf("after the node accepts clients: got %+v, want a stable node", s)
	}
}

func TestStarvationRequiresPersistentlyLateTimers(t *testing.T) {
	c := newCluster(t, 3, 0)
	check := func(situation string, want bool) {
		t.Helper()
		local, remote := c.nodes[1].View().Local().Starved, c.nodes[0].View().Of(1).Starved
		if local != want || remote != want {
			t.Errorf("%s: starved is %t locally and %t on a peer, want %t", situation, local, remote, want)
		}
	}
	in := &c.nodes[1].in

	in.TimerLateness = time.Minute
	c.run(1)
	check("one pause", false)

	in.TimerLateness, in.Late = starvedLateness/2, true
	c.run(10 * second)
	check("saturation", false)

	in.TimerLateness, in.Late = starvedLateness, false
	c.run(10 * second)
	check("CPU limit", true)
	c.expectUnhealthy()

	in.TimerLateness = 0
	c.run(maxStarvation)
	check("limit removed", false)
}
