package handler

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// ownerBudget is an unlimited coordination.Budget that records each owner's usage.
type ownerBudget map[fairshare.ID]int64

func (b ownerBudget) Charge(owner fairshare.ID, bytes int64) { b[owner] += bytes }
func (ownerBudget) Available(fairshare.Tenant) int64         { return math.MaxInt32 }
func (ownerBudget) Reserve() *coordination.Reserve           { return nil }

func TestAddPartitionsToTxnChargesCaller(t *testing.T) {
	budget := ownerBudget{}
	coord := txn.New(txn.Config{
		MaxTimeoutMS: 1000, Budget: budget, NextProducerID: func() (int64, bool) { return 1, true },
	})
	tenant := fairshare.Tenant{ID: 7}
	call := &Call{
		Request:      &server.Request{Tenant: tenant},
		Cluster:      newFakeCluster(t, 4),
		transactions: &fakeTransactions{coord: coord},
	}

	add := txn.AddPartitionsRequest{TransactionalID: "id", ProducerID: 1}
	initRequest := kmsg.NewPtrInitProducerIDRequest()
	initRequest.TransactionalID = &add.TransactionalID
	initRequest.TransactionTimeoutMillis = 1000
	coord.RunAs(tenant, func() { coord.InitProducerID(1, initRequest, func(kmsg.Response) {}) })
	coord.Committed(1, len(coord.TakeWrites()))
	before := budget[tenant.ID]

	// The coordinator admits small partition lists without consulting the budget.
	for i := range 2000 {
		add.Topics = append(add.Topics, txn.Topic{Name: fmt.Sprintf("%0100d", i), Partitions: []int32{0}})
	}
	err := kerr.RequestTimedOut
	call.addOrVerifyTxnPartitions(add, false, func(errorFor partitionErrorFunc) { err = errorFor("", 0) })
	if err != nil {
		t.Fatalf("add partitions: %v", err)
	}

	if budget[tenant.ID] <= before || budget[0] != 0 {
		t.Errorf("usage by owner is %v, want more than %d bytes for owner %d and none for others",
			budget, before, tenant.ID)
	}
}
