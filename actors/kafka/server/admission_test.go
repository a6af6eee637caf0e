package server

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// This file specifies the combined behavior of the rules in doc.go. The simulated node is in
// admission_node_test.go, and the simulated client is in admission_client_test.go.

const (
	kib = 1 << 10
	mib = 1 << 20
)

// The node is small, so that a few dozen connections exhaust it. Its timeouts are the defaults.
const (
	nodeRequestMemory   = 4 * mib
	nodeMaxRequestBytes = 6 * mib
	nodeResponseMemory  = 16 * mib
)

// The bounds follow from the documented limits. Several principals can exceed a budget by 1/7.
const (
	requestMemoryBound = (nodeRequestMemory+nodeRequestMemory/8)*8/7 + // the budget and its reserve
		nodeMaxRequestBytes + nodeRequestMemory/2 + // the two over-limit slots
		2*nodeRequestMemory/8 + 64*kib + 2*mib // the allowances and slots of the size classes

	fetchMemoryBound = nodeResponseMemory * 8 / 7 / 2 // a response is charged for two copies
)

const (
	// attackTime exceeds the time limits below, so that a starved client fails the test.
	attackTime = 240 * time.Second

	// cleanupTime covers a blocked write, which ends only after StallTimeout.
	cleanupTime = 35 * time.Second
)

// Link rates, in bytes per second.
const (
	fastLink      = 16 * mib
	slowLink      = 128 * kib
	marginalLink  = 20 * kib // just fast enough to avoid a disconnect
	tricklingLink = 1 * kib
)

// Limits for one round of a well-behaved client. They include its transfers and the node's faults.
const (
	promptly = 15 * time.Second
	// slowUpload is the time for which one hostile request may occupy a slot.
	slowUpload = 30 * time.Second
	// afterAttack applies to requests that attackers can delay for as long as they persist.
	afterAttack = attackTime + promptly
)

// threat is an assignment of principals, with the resulting limits for uploads above 64 KiB.
type threat struct {
	name                        string
	victims, attackers          []string
	mediumLimit, oversizedLimit time.Duration
}

// Each hostile principal delays a request by one upload, or by two if it moves between the slots.
// A disk stall or the victim's other requests can use up its quantum, so the limits allow for
// several rounds.
var threats = []threat{
	{
		name:    "one hostile principal",
		victims: []string{"alice", "bob"}, attackers: []string{"mallory"},
		mediumLimit: promptly + slowUpload, oversizedLimit: promptly + 5*slowUpload,
	},
	{
		name:    "two hostile principals", // they can occupy both over-limit slots
		victims: []string{"alice", "bob"}, attackers: []string{"mallory", "trudy"},
		mediumLimit: promptly + 4*slowUpload, oversizedLimit: promptly + 6*slowUpload,
	},
	{
		name:    "shared principal",
		victims: []string{"alice"}, attackers: []string{"alice"},
		mediumLimit: afterAttack, oversizedLimit: afterAttack,
	},
}

// workload is a well-behaved client. In each round, it pipelines its requests and reads their
// responses. The server must never disconnect it.
type workload struct {
	name     string
	link     int
	requests []simRequest
	pause    time.Duration // average time between rounds
	limit    time.Duration // for each round
}

func wellBehavedWorkloads(threat threat) []workload {
	return []workload{
		{
			name: "group member", link: fastLink, pause: time.Second, limit: promptly,
			requests: []simRequest{heartbeatRequest()},
		},
		{
			name: "small producer", link: fastLink, pause: time.Second, limit: promptly,
			requests: repeatRequest(5, produceRequest(16*kib)),
		},
		{
			name: "bulk producer", link: fastLink, pause: 5 * time.Second, limit: threat.mediumLimit,
			requests: repeatRequest(3, produceRequest(mib)),
		},
		{
			name: "slow producer", link: slowLink, pause: time.Second, limit: threat.mediumLimit,
			requests: []simRequest{produceRequest(512 * kib)},
		},
		{
			name: "oversized producer", link: fastLink, pause: 20 * time.Second, limit: threat.oversizedLimit,
			requests: []simRequest{produceRequest(nodeRequestMemory + mib)},
		},
		{
			name: "fast consumer", link: fastLink, pause: 3 * time.Second, limit: promptly,
			requests: repeatRequest(2, fetchRequest(2*mib)),
		},
		{
			name: "slow consumer", link: slowLink, pause: time.Second, limit: promptly,
			requests: []simRequest{fetchRequest(512 * kib)},
		},
		{
			name: "idle consumer", link: fastLink, pause: time.Second, limit: promptly,
			requests: []simRequest{longPollRequest(time.Second), metadataRequest(), heartbeatRequest()},
		},
	}
}

// attacks lists what a hostile client does with one of its many connections. It reconnects whenever
// the server closes the connection, and vanishes after attackTime.
var attacks = []struct {
	name string
	run  func(c *simClient)
}{
	{name: "stalls in a large request", run: func(c *simClient) {
		c.sendPart(nodeMaxRequestBytes, c.random.IntN(2*mib))
		c.readResponses()
	}},
	{name: "trickles a request", run: func(c *simClient) {
		c.sendPart(mib, c.random.IntN(mib/2))
		c.link = tricklingLink
		c.write(zeros[:mib/2])
	}},
	{name: "uploads at the minimum rate", run: func(c *simClient) {
		c.sendPart(nodeMaxRequestBytes, mib+c.random.IntN(mib))
		c.link = marginalLink
		c.write(zeros[:3*mib])
	}},
	{name: "uploads a medium request at the minimum rate", run: func(c *simClient) {
		c.sendPart(2*mib, mib/2+c.random.IntN(mib/4))
		c.link = marginalLink
		c.write(zeros[:mib+mib/4])
	}},
	{name: "abandons its writes", run: func(c *simClient) {
		c.send(repeatRequest(4, produceRequest(64*kib)))
	}},
	{name: "never reads", run: func(c *simClient) {
		c.send(repeatRequest(16, fetchRequest(8*mib)))
		c.ignoreResponses()
	}},
	{name: "reads at the minimum rate", run: func(c *simClient) {
		c.send(repeatRequest(16, fetchRequest(8*mib)))
		c.link = marginalLink
		c.readResponses()
	}},
	{name: "reads the echo of a large request at the minimum rate", run: func(c *simClient) {
		c.send(repeatRequest(1, echoedRequest()))
		c.link = marginalLink
		_ = c.readResponse() // fails if the server closes the connection
	}},
	{name: "queues responses after an endless poll", run: func(c *simClient) {
		c.send(append(repeatRequest(1, longPollRequest(24*time.Hour)), repeatRequest(8, metadataRequest())...))
		c.ignoreResponses()
	}},
}

// TestAdmissionUnderAttack checks invariants 10, 11 and 25: under any mix of attacks, memory is
// bounded, well-behaved clients are served in time, and all resources are released afterward.
func TestAdmissionUnderAttack(t *testing.T) {
	firstSeed := longtest.Seed(t)
	for i := range longtest.Size(uint64(len(threats)), 30) {
		seed := firstSeed + i // the seed determines the clients, but not the order of goroutines
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkAdmission(t, seed) })
		})
	}
}

func checkAdmission(t *testing.T, seed uint64) {
	node := startSimNode(t, rand.New(rand.NewPCG(seed, 0)))
	random := node.random
	threat := threats[seed%uint64(len(threats))]
	t.Log(threat.name)

	// Each workload runs on one steady connection, and on others that vanish at a random time.
	for _, w := range wellBehavedWorkloads(threat) {
		node.startWellBehaved(pickOne(random, threat.victims), w)
		node.startVanishing(pickOne(random, threat.victims), w)
	}

	// Attacks can mask each other, so a run omits some.
	for _, attack := range attacks {
		if random.IntN(3) == 0 {
			continue
		}
		principal := pickOne(random, threat.attackers)
		connections := 4 + random.IntN(28)
		t.Logf("%s %s on %d connections", principal, attack.name, connections)
		for range connections {
			node.startHostile(principal, attack.run)
		}
	}

	peak := node.measureUntilClientsFinish()

	t.Logf("peak memory: %+v", peak)
	if peak.requests > requestMemoryBound {
		t.Errorf("requests and their echoes: got %d bytes, want at most %d", peak.requests, requestMemoryBound)
	}
	if peak.fetches > fetchMemoryBound {
		t.Errorf("unsent fetch responses: got %d bytes, want at most %d", peak.fetches, fetchMemoryBound)
	}
	if peak.queued > 0 {
		t.Errorf("responses built during an earlier long poll: got %d bytes, want 0", peak.queued)
	}

	// All clients are gone. The server must release their resources without being closed.
	sleepVirtual(cleanupTime)
	synctest.Wait()

	if outstanding := node.counters.Read().Outstanding(); outstanding != "" {
		t.Errorf("in-flight counters of the idle node: got %s, want all zero", outstanding)
	}
	for _, level := range node.server.levels() {
		if level.Used != 0 {
			t.Errorf("usage of pool %s on the idle node: got %d, want 0", level.Pool, level.Used)
		}
	}
	budget := node.server.budget
	if budget.classes != [numSizeClasses]sizeClassState{} {
		t.Errorf("size classes of the idle node: got %+v, want all zero", budget.classes)
	}
	holders := [2]*requestGrant{budget.overLimit.holder, budget.secondOverLimit.holder}
	if holders != [2]*requestGrant{} {
		t.Errorf("over-limit slots of the idle node: got %v, want both free", holders)
	}
	if parked := budget.parkedUsage.Total(); parked != 0 {
		t.Errorf("parked requests of the idle node: got %d bytes, want 0", parked)
	}
	if small := budget.smallUsage.Total(); small != 0 {
		t.Errorf("small requests of the idle node: got %d bytes, want 0", small)
	}
	if waiters := len(budget.slotWaiters); waiters != 0 {
		t.Errorf("waiters for a slot on the idle node: got %d, want 0", waiters)
	}
}

func pickOne(random *rand.Rand, names []string) string { return names[random.IntN(len(names))] }
