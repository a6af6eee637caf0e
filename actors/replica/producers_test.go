package replica

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// idempotent has a new producer write one record, and returns what it was told.
func (n *singleNode) idempotent(id int64, sequence int32) (got AppendResult) {
	n.t.Helper()
	return n.idempotentFrom(authz.Client{}, id, sequence)
}

func (n *singleNode) idempotentFrom(from authz.Client, id int64, sequence int32) (got AppendResult) {
	n.t.Helper()
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(id, 0, sequence)
	n.ref.Append(&AppendRequest{Batches: b, Epoch: -1, From: from, Done: func(a AppendResult) { got = a }})
	return got
}

// What the replicas of a node remember of producers is bounded for the node: no partition takes the
// whole of it, each has room for some, and it is given back when a producer has been silent long
// enough and when the replica stops.
func TestProducersAreBoundedForTheNode(t *testing.T) {
	shared := NewProducerLimiter(1000)
	first, second := newSingleNode(t), newSingleNode(t)
	for _, n := range []*singleNode{first, second} {
		n.producers = shared
		n.restart()
	}
	fill := func(n *singleNode) (taken int64) {
		for id := range int64(2000) {
			switch a := n.idempotent(id, 0); {
			case a.Err == nil:
				taken++
			case a.Err.Kafka != kerr.KafkaStorageError:
				t.Fatal(a.Err)
			}
		}
		return taken
	}
	if taken := fill(first); taken != 500 {
		t.Errorf("the first partition takes %d producers", taken)
	}
	if taken := fill(second); taken != 250 {
		t.Errorf("the second partition takes %d producers", taken)
	}
	if again := first.idempotent(0, 0); again.Err != nil || again.BaseOffset != 0 {
		t.Errorf("the first producer's repetition: %+v", again)
	}
	if shared.Count() != 750 {
		t.Errorf("%d are held", shared.Count())
	}
	const expiration = 1000
	for _, now := range []int64{1 << 40, 1<<40 + 2*expiration} {
		second.ref.Send(&Maintain{Policy: compactPolicy, Now: now, EnforceRetention: true, Expiration: expiration, Done: func(MaintenanceResult) {}})
	}
	if shared.Count() != 500 {
		t.Errorf("%d are held after the second's were silent for long", shared.Count())
	}
	first.actor.Stopped()
	if shared.Count() != 0 {
		t.Errorf("%d are held after the first stopped", shared.Count())
	}
	many := NewProducerLimiter(0)
	for range 3 {
		n := newSingleNode(t)
		n.producers = many
		n.restart()
		if taken := fill(n); taken != minProducersPerPartition {
			t.Errorf("a partition takes %d producers on a node without room", taken)
		}
	}
}

// A disk that is full for a moment refuses a new producer's first batch. The second, which was sent
// before its client knew, does not come in front of it.
func TestAFullDiskChangesNoOrder(t *testing.T) {
	n, full := newSingleNode(t), true
	n.actor.handler.(*partitionHandler).hasDiskSpace = func() bool { return !full }
	first := n.idempotent(1, 0)
	full = false
	second := n.idempotent(1, 1)
	if first.Err == nil || second.Err == nil || second.Err.Kafka != kerr.OutOfOrderSequenceNumber {
		t.Errorf("the first is answered with %v, the second with %v", first.Err, second.Err)
	}
	for sequence := range int32(2) {
		if a := n.idempotent(1, sequence); a.Err != nil {
			t.Errorf("sequence %d, sent again: %v", sequence, a.Err)
		}
	}
}

// A first batch that is refused in front of the replica, as when that is about to lead, is not
// overtaken either.
func TestWhatIsRefusedInFrontOfAReplicaIsNotOvertaken(t *testing.T) {
	n := newSingleNode(t)
	first := batch.Build([]batch.Record{{Value: []byte("v")}})
	n.ref.NotifyRejected(first) // nobody numbered it
	first.SetProducer(1, 0, 0)
	n.ref.NotifyRejected(first)
	if a := n.idempotent(1, 1); a.Err == nil || a.Err.Kafka != kerr.OutOfOrderSequenceNumber {
		t.Errorf("the second is answered with %v", a.Err)
	}
	for sequence := range int32(2) {
		if a := n.idempotent(1, sequence); a.Err != nil {
			t.Errorf("sequence %d, sent again: %v", sequence, a.Err)
		}
	}
}

// A batch that does not come again for longer than clients repeat one holds nothing back.
func TestWhatIsRefusedIsNotWaitedForForEver(t *testing.T) {
	n := newSingleNode(t)
	first := batch.Build([]batch.Record{{Value: []byte("v")}})
	first.SetProducer(1, 0, 0)
	n.ref.NotifyRejected(first)
	for _, now := range []int64{1 << 40, 1<<40 + 3_600_000} {
		if a := n.idempotent(1, 1); a.Err == nil {
			t.Error("the second batch is taken while the first may still come")
		}
		n.ref.Send(&Maintain{Now: now, EnforceRetention: true, Expiration: 86_400_000, Done: func(MaintenanceResult) {}})
	}
	if a := n.idempotent(1, 1); a.Err != nil {
		t.Errorf("an hour later the second is answered with %v", a.Err)
	}
}

// A client that takes another producer id for every batch keeps nobody else's new producers out,
// in the partition or in others of the node.
func TestNobodyBringsAllProducers(t *testing.T) {
	shared := NewProducerLimiter(1000)
	user := func(name string) authz.Client {
		return authz.Client{Principal: authz.Principal{Type: "User", Name: name}}
	}
	next := int64(0)
	bring := func(n *singleNode, from string) (taken int) {
		for range 600 {
			if next++; n.idempotentFrom(user(from), next, 0).Err == nil {
				taken++
			}
		}
		return taken
	}
	var all []*singleNode
	for range 4 {
		n := newSingleNode(t)
		n.producers = shared
		n.restart()
		bring(n, "greedy")
		all = append(all, n)
	}
	for at, n := range all {
		if taken := bring(n, fmt.Sprint("other ", at)); taken < 10 {
			t.Errorf("partition %d takes %d producers of others", at, taken)
		}
	}
}

// Who has brought many is taken like anybody else once that is long ago, and how many are told
// apart is bounded.
func TestWhoBringsProducersIsForgotten(t *testing.T) {
	p := NewProducerLimiter(80)
	from := func(i int) authz.Client {
		return authz.Client{Principal: authz.Anonymous, Host: netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})}
	}
	for range 10 {
		p.recordCreation(from(0), 0)
	}
	if !p.isHeavyCreator(from(0), decayIntervalMillis-1) || p.isHeavyCreator(from(1), decayIntervalMillis-1) {
		t.Error("who has brought many is not told from who has not")
	}
	if p.isHeavyCreator(from(0), decayIntervalMillis) {
		t.Error("who has brought many is remembered for ever")
	}
	if p.isHeavyCreator(from(0), decayIntervalMillis-1); p.createdBy[ownerOf(from(0))] != 5 {
		t.Error("two that ask at once have more forgotten")
	}
	for i := range 2 * maxOwners {
		p.recordCreation(from(i), decayIntervalMillis)
	}
	if n := len(p.createdBy); n > maxOwners+1 {
		t.Errorf("%d are told apart", n)
	}
	if !p.isHeavyCreator(from(3*maxOwners), decayIntervalMillis) {
		t.Error("who comes by another address for every producer is always new")
	}
}
