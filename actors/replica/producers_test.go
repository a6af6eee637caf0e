package replica

import (
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// produceIdempotent appends one record with the given producer ID and sequence number.
func (n *singleNode) produceIdempotent(id int64, sequence int32) (got AppendResult) {
	n.t.Helper()
	return n.produceIdempotentAs(authz.Client{}, id, sequence)
}

func (n *singleNode) produceIdempotentAs(from authz.Client, id int64, sequence int32) (got AppendResult) {
	n.t.Helper()
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(id, 0, sequence)
	n.ref.Append(&AppendRequest{
		Batches: b, Epoch: -1, From: from, Admin: from.Principal.Name == "admin",
		Done: func(a AppendResult) { got = a },
	})
	return got
}

// seedLog commits one record, after which unknown producers may start at any sequence.
func (n *singleNode) seedLog() {
	n.t.Helper()
	if a := n.produceIdempotent(999, 0); a.Err != nil {
		n.t.Fatal(a.Err)
	}
}

// No partition can exhaust the node's producer limit, and each has a guaranteed minimum. Capacity
// is released when producers expire or the replica stops.
func TestProducersAreBoundedForTheNode(t *testing.T) {
	shared := NewProducerLimiter(1000)
	first, second := newSingleNode(t), newSingleNode(t)
	for _, n := range []*singleNode{first, second} {
		n.producers = shared
		n.restart()
	}

	fill := func(n *singleNode) (accepted int64) {
		for id := range int64(2000) {
			switch a := n.produceIdempotent(id, 0); {
			case a.Err == nil:
				accepted++
			case a.Err.Kafka != kerr.KafkaStorageError:
				t.Fatal(a.Err)
			}
		}
		return accepted
	}

	// Each partition can use half of the capacity that the other partitions leave.
	if accepted := fill(first); accepted != 500 {
		t.Errorf("first partition accepted %d producers, want 500", accepted)
	}
	if accepted := fill(second); accepted != 250 {
		t.Errorf("second partition accepted %d producers, want 250", accepted)
	}

	// A known producer is still deduplicated at the limit.
	duplicate := first.produceIdempotent(0, 0)
	checkEqual(t, "error of a duplicate batch", duplicate.Err, nil)
	checkEqual(t, "offset of a duplicate batch", duplicate.BaseOffset, 0)
	if shared.Count() != 750 {
		t.Errorf("count = %d, want 750", shared.Count())
	}

	// Expiration and stopping release capacity.
	const expiration = 1000
	for _, now := range []int64{1 << 40, 1<<40 + 2*expiration} {
		second.ref.Send(&Maintain{
			Policy:           compactPolicy,
			Now:              now,
			EnforceRetention: true,
			Expiration:       expiration,
			Done:             func(MaintenanceResult) {},
		})
	}
	if shared.Count() != 500 {
		t.Errorf("count after expiration = %d, want 500", shared.Count())
	}
	first.actor.Stopped()
	if shared.Count() != 0 {
		t.Errorf("count after stop = %d, want 0", shared.Count())
	}

	// Without any capacity, each partition still has its minimum.
	many := NewProducerLimiter(0)
	for range 3 {
		n := newSingleNode(t)
		n.producers = many
		n.restart()
		if accepted := fill(n); accepted != minProducersPerPartition {
			t.Errorf("accepted %d producers on a full node, want %d", accepted, minProducersPerPartition)
		}
	}
}

// If a full disk rejects a producer's first batch, the pipelined second batch must not overtake it.
func TestDiskFullPreservesProducerOrder(t *testing.T) {
	n := newSingleNode(t)
	full := true
	n.seedLog()
	n.actor.handler.(*partitionHandler).hasDiskSpace = func() bool { return !full }

	first := n.produceIdempotent(1, 0)
	full = false
	second := n.produceIdempotent(1, 1)
	if first.Err == nil {
		t.Error("the first batch was accepted on a full disk, want an error")
	}
	checkKafkaError(t, "second batch", second.Err, kerr.OutOfOrderSequenceNumber)

	for sequence := range int32(2) {
		if a := n.produceIdempotent(1, sequence); a.Err != nil {
			t.Errorf("sequence %d, sent again: %v", sequence, a.Err)
		}
	}
}

// A first batch rejected before it reaches the actor, for example during an election, must not be
// overtaken.
func TestNotifyRejectedPreservesProducerOrder(t *testing.T) {
	n := newSingleNode(t)
	n.seedLog()

	first := batch.Build([]batch.Record{{Value: []byte("v")}})
	n.ref.NotifyRejected(first) // not idempotent
	first.SetProducer(1, 0, 0)
	n.ref.NotifyRejected(first)
	checkKafkaError(t, "second batch", n.produceIdempotent(1, 1).Err, kerr.OutOfOrderSequenceNumber)

	for sequence := range int32(2) {
		if a := n.produceIdempotent(1, sequence); a.Err != nil {
			t.Errorf("sequence %d, sent again: %v", sequence, a.Err)
		}
	}
}

// A rejected batch stops blocking its successors once client retries would have ended.
func TestRejectedBatchExpires(t *testing.T) {
	n := newSingleNode(t)
	n.seedLog()
	first := batch.Build([]batch.Record{{Value: []byte("v")}})
	first.SetProducer(1, 0, 0)
	n.ref.NotifyRejected(first)

	now := int64(1 << 40)
	n.actor.handler.(*partitionHandler).now = func() int64 { return now }
	n.ref.Send(&Maintain{Done: func(MaintenanceResult) {}})

	now += partition.RejectionLifetimeMS
	if a := n.produceIdempotent(1, 1); a.Err == nil {
		t.Error("second batch accepted while the first could still be retried")
	}

	now += 3_600_000
	if a := n.produceIdempotent(1, 1); a.Err != nil {
		t.Errorf("second batch failed after an hour: %v", a.Err)
	}
}

// A client that uses a new producer ID per batch cannot lock other clients out of any partition.
func TestProducerLimiterReservesCapacity(t *testing.T) {
	shared := NewProducerLimiter(1000)

	user := func(name string) authz.Client {
		return authz.Client{Principal: authz.Principal{Type: "User", Name: name}}
	}
	next := int64(0)
	createProducers := func(n *singleNode, from string) (accepted int) {
		for range 600 {
			next++
			if a := n.produceIdempotentAs(user(from), next, 0); a.Err == nil {
				accepted++
			}
		}
		return accepted
	}

	// One client takes all that it can on four partitions.
	var all []*singleNode
	for range 4 {
		n := newSingleNode(t)
		n.producers = shared
		n.restart()
		createProducers(n, "greedy")
		all = append(all, n)
	}

	for at, n := range all {
		if accepted := createProducers(n, "alice") + createProducers(n, "bob"); accepted < 10 {
			t.Errorf("partition %d accepted %d producers from other clients, want at least 10", at, accepted)
		}
	}
}

// The reserve depends on the producers that a client holds, regardless of how slowly it created
// them.
func TestProducerReserveExcludesSlowCreator(t *testing.T) {
	n := newSingleNode(t)
	n.producers = NewProducerLimiter(minProducersPerPartition)
	n.restart()
	now := int64(0)
	handler := n.actor.handler.(*partitionHandler)
	handler.now = func() int64 { return now }

	from := func(host string) authz.Client {
		return authz.Client{Principal: authz.Anonymous, Host: netip.MustParseAddr(host)}
	}

	// One client creates a producer every hour, until it is over the limit.
	for id := range int64(2 * minProducersPerPartition) {
		now += 3_600_000
		n.produceIdempotentAs(from("192.0.2.1"), id, 0)
	}

	if a := n.produceIdempotentAs(from("192.0.2.2"), 1000, 0); a.Err != nil {
		t.Errorf("producer of another client: %v", a.Err)
	}

	// Expired producers no longer count for their owner.
	for _, at := range []int64{1 << 40, 1 << 41} {
		n.ref.Send(&Maintain{Now: at, EnforceRetention: true, Expiration: 1000, Done: func(MaintenanceResult) {}})
	}
	if owned := handler.producerUsage.byOwner.Total(); owned != 0 {
		t.Errorf("%d expired producers are still charged to their owners", owned)
	}
}

func TestProducerLimiterIsolatesTopics(t *testing.T) {
	p := NewProducerLimiter(80_000)
	flooded, other := newProducerUsage("flooded"), newProducerUsage("other")
	p.updateCount(&flooded, 90_000)
	p.updateCount(&other, 1000)

	checkEqual(t, "limit of the flooded topic", p.partitionLimit(&flooded), minProducersPerPartition)
	checkEqual(t, "limit of the other topic", p.partitionLimit(&other), 9000)
	for _, level := range p.Levels() {
		checkEqual(t, "object of the pool level", level.Object, `topic "flooded"`)
		if level.Ratio() < 1 {
			t.Errorf("got usage ratio %v in %+v, want at least 1", level.Ratio(), level)
		}
	}
}

// Each further user receives part of the remaining reserve, and administrators have their own.
func TestTenantIsolationProducerState(t *testing.T) {
	n := newSingleNode(t)
	n.producers = NewProducerLimiter(minProducersPerPartition)
	n.restart()

	id := int64(0)
	for _, user := range []struct {
		name          string
		wantProducers int64
	}{
		{name: "mallory", wantProducers: 112},
		{name: "alice", wantProducers: 8},
		{name: "bob", wantProducers: 4},
		{name: "admin", wantProducers: 10},
	} {
		from := authz.Client{Principal: authz.Principal{Type: "User", Name: user.name}}
		start := id
		for id < 1000 && n.produceIdempotentAs(from, id, 0).Err == nil {
			id++
		}

		checkEqual(t, "producers created by "+user.name, id-start, user.wantProducers)
	}
}
