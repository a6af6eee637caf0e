package coordinator

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	mallory = fairshare.Tenant{ID: 1}
	alice   = fairshare.Tenant{ID: 2}
	admin   = fairshare.Tenant{ID: 3, Admin: true}
)

// checkIsolation exhausts a budget as one tenant, reloads the state from encoded batches, and verifies that
// other tenants can create keys. create must call commit after each request.
func checkIsolation[C coordination.StateMachine](
	t *testing.T, newMachine func(coordination.Budget) C,
	create func(c C, as fairshare.Tenant, key string, commit func()),
) {
	b := &budget{limit: 128 << 10}
	machine, keys := newMachine(b), 0
	var log []*coordination.Write
	commit := func() {
		writes := machine.TakeWrites()
		log = append(log, writes...)
		machine.Committed(1, len(writes))
	}
	exhaust := func(as fairshare.Tenant) int64 {
		start := b.totalBytes()
		for before := int64(-1); before < b.totalBytes() && before < 2*b.limit; keys++ {
			before = b.totalBytes()
			create(machine, as, fmt.Sprintf("key%05d", keys), commit)
		}
		return b.totalBytes() - start
	}
	if n := exhaust(mallory); n < b.limit*98/100 || n > b.limit*101/100 {
		t.Fatalf("sole tenant allocated %d bytes, want about %d", n, b.limit)
	}

	if machine.Abandon(kerr.NotCoordinator); b.totalBytes() != 0 {
		t.Fatalf("leaked %d bytes", b.totalBytes())
	}
	machine = newMachine(b)
	if err := replayBatch(machine, buildBatch(log, 1), &corruptRecords{}); err != nil {
		t.Fatal(err)
	}
	machine.OnLoaded(1)

	if n := exhaust(mallory); n != 0 {
		t.Errorf("tenant at its limit allocated %d more bytes after a reload", n)
	}
	if n := exhaust(alice); n < b.limit/10 {
		t.Errorf("second tenant allocated %d bytes, want about %d", n, b.limit/8)
	}
	if n := exhaust(admin); n < b.limit/20 {
		t.Errorf("administrator allocated %d bytes, want about %d", n, b.limit/16)
	}
}

func TestTenantIsolationGroupState(t *testing.T) {
	checkIsolation(t, func(b coordination.Budget) *group.Coordinator {
		return group.New(group.Config{Offsets: offsets.Config{Budget: b}}, nil)
	}, func(c *group.Coordinator, as fairshare.Tenant, key string, commit func()) {
		r := &kmsg.OffsetCommitRequest{Version: 9, Group: key, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
		}}
		c.RunAs(as, func() {
			c.Commit(1, r, func(string) ([16]byte, int) { return [16]byte{1}, 1 }, func(kmsg.Response) {})
		})
		commit()
	})
}

func TestTenantIsolationShareState(t *testing.T) {
	checkIsolation(t, func(b coordination.Budget) *sharestate.Coordinator {
		return sharestate.New(sharestate.Config{Budget: b})
	}, func(c *sharestate.Coordinator, as fairshare.Tenant, key string, commit func()) {
		command := sharestate.Command{Op: sharestate.Read, Key: sharestate.Key{Group: key}, Caller: as}
		c.Execute(1, command, func(sharestate.State, *kerr.Error) {})
		commit()
	})
}

func newTxnCoordinator(b coordination.Budget) *txn.Coordinator {
	return txn.New(txn.Config{MaxTimeoutMS: 1000, Budget: b, NextProducerID: func() (int64, bool) { return 0, true }})
}

// initProducer initializes a transactional ID and returns its epoch, or -1 on error.
func initProducer(c *txn.Coordinator, as fairshare.Tenant, id string, commit func()) (epoch int16) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, 1000
	c.RunAs(as, func() {
		c.InitProducerID(1, r, func(r kmsg.Response) { epoch = r.(*kmsg.InitProducerIDResponse).ProducerEpoch })
	})
	commit()
	return epoch
}

func TestTenantIsolationTransactionState(t *testing.T) {
	checkIsolation(t, newTxnCoordinator, func(c *txn.Coordinator, as fairshare.Tenant, key string, commit func()) {
		initProducer(c, as, key, commit)
		// An open transaction prevents eviction. Partition leaders send this request without a caller.
		r := txn.AddPartitionsRequest{TransactionalID: key, Topics: []txn.Topic{{Name: "t", Partitions: []int32{0}}}}
		c.AddPartitions(1, r, func(*kerr.Error) {})
		commit()
	})
}

func TestTenantIsolationTransactionalIDEviction(t *testing.T) {
	c := newTxnCoordinator(&budget{limit: 32 << 10})
	commit := func() { c.Committed(1, len(c.TakeWrites())) }
	initProducer(c, alice, "alice", commit)
	for i := range 500 {
		if initProducer(c, mallory, fmt.Sprint(i), commit) != 0 {
			t.Fatalf("ID %d was rejected although its tenant has evictable IDs", i)
		}
	}
	if epoch := initProducer(c, alice, "alice", commit); epoch != 1 {
		t.Errorf("epoch = %d, want 1: a larger tenant evicted the ID", epoch)
	}
}

func TestTenantIsolationSharedKey(t *testing.T) {
	account := coordination.NewAccount(&budget{limit: 1000})
	grow := func(as fairshare.Tenant, key string, bytes int64) (ok bool) {
		account.RunAs(as, func() {
			if ok = account.AdmitGrowth(key, bytes); ok {
				account.Charge(key, bytes)
			}
		})
		return ok
	}
	if !grow(admin, "shared", 8) || !grow(alice, "shared", 8) || account.Owner("shared") != alice.ID {
		t.Error("ownership did not pass to the tenant that enlarged the key")
	}
	if !grow(mallory, "large", 986) || grow(mallory, "shared", 1) {
		t.Error("a tenant at its limit enlarged another tenant's key")
	}
	if grow(alice, "large", 1) || account.Owner("large") != mallory.ID {
		t.Error("a key grew although neither tenant has capacity for it")
	}
}

// A full load queue does not extend the outage: other clients get Kafka's retriable error until the load completes.
func TestTenantIsolationLoadQueue(t *testing.T) {
	o, load := newGroupFixture(t), make(chan struct{})
	options := o.options()
	options.Runtime = gatedRuntime{options.Runtime, load}
	host := New(o.newHost().kind, options)
	defer host.Close()
	ran := make(chan struct{}, maxQueued)
	for range maxQueued {
		host.Do("mallory", func(int64, *group.Coordinator) { ran <- struct{}{} }, func(*protocol.Error) {})
	}
	if err := runCommand(t, host, func(int64, *group.Coordinator) {}); err != errLoading {
		t.Errorf("got %v with a full queue, want COORDINATOR_LOAD_IN_PROGRESS", err)
	}
	close(load)
	polltest.Receive(t, "waiting for the load", ran)
	commitOffset(t, host, 1)
}

// gatedRuntime delays background tasks until gate is closed.
type gatedRuntime struct {
	actors.Runtime
	gate chan struct{}
}

func (r gatedRuntime) Go(f func()) { r.Runtime.Go(func() { <-r.gate; f() }) }
