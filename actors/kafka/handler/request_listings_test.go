package handler

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// passMailbox holds the functions that end the queued passes over the coordinators.
type passMailbox chan func(*protocol.Error)

type queuedGroups struct {
	Groups
	passes passMailbox
}

func (queuedGroups) LedPartitions() []int32 { return []int32{0} }

func (g queuedGroups) DoAtPartition(_ int32, _ bool, _ Command, reject func(*protocol.Error)) {
	g.passes <- reject
}

type queuedTransactions struct {
	Transactions
	passes passMailbox
}

func (queuedTransactions) LedPartitions() []int32 { return []int32{0} }

func (g queuedTransactions) DoAtPartition(_ int32, _ bool, _ TransactionCommand, reject func(*protocol.Error)) {
	g.passes <- reject
}

func TestListingsQueueOnePassPerTenant(t *testing.T) {
	passes := make(passMailbox, 100)
	table := NewTable(&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		queuedGroups{passes: passes}, queuedTransactions{passes: passes}, noopShares{}, slog.New(slog.DiscardHandler))
	list := func(tenant fairshare.ID, body kmsg.Request, closed chan struct{}) *server.Pending {
		p := server.NewPending()
		table.Handle(&server.Request{
			Body: body, Tenant: fairshare.Tenant{ID: tenant}, Connection: &server.Connection{Closed: closed},
		}, p)
		return p
	}
	endPass := func() { (<-passes)(protocol.Errorf(kerr.NotCoordinator, "")) }

	const flood = 10
	for range flood / 2 {
		list(1, kmsg.NewPtrListGroupsRequest(), nil)
		list(1, kmsg.NewPtrListTransactionsRequest(), nil)
	}
	polltest.Until(t, "the first listing runs", func() bool { return len(passes) > 0 })
	endFirst := <-passes

	// Another tenant overtakes the queue, and a disconnected client leaves it.
	other := list(2, kmsg.NewPtrListGroupsRequest(), nil)
	polltest.Until(t, "another tenant's listing runs", func() bool { return len(passes) > 0 })
	if len(passes) > 1 {
		t.Fatalf("got %d further passes, want only that of the other tenant", len(passes))
	}
	endPass()
	<-other.Ready()

	closed := make(chan struct{})
	abandoned := list(1, kmsg.NewPtrListGroupsRequest(), closed)
	close(closed)
	<-abandoned.Ready()

	endFirst(protocol.Errorf(kerr.NotCoordinator, ""))
	for range flood - 1 {
		endPass()
	}
	polltest.Until(t, "the queues are deleted", func() bool {
		table.listings.mu.Lock()
		defer table.listings.mu.Unlock()
		return len(table.listings.byTenant) == 0
	})
}
