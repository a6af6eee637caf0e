package handler

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Command is a function that runs on the group coordinator of one __consumer_offsets partition.
type Command = coordinator.Command[*group.Coordinator]

// Groups provides access to this node's group coordinators.
type Groups = Coordinators[*group.Coordinator]

// Coordinators provides access to this node's coordinators of one kind. It is implemented by
// coordinator.Host.
type Coordinators[C coordination.StateMachine] interface {
	// Do calls run on the coordinator of id, or reject if this node cannot serve that ID.
	// Exactly one of them is called, once.
	Do(id string, run coordinator.Command[C], reject func(*protocol.Error))
	// DoLinearizable is like Do, but first confirms with a quorum that this node is still the
	// coordinator. Use it to read committed state.
	DoLinearizable(id string, run coordinator.Command[C], reject func(*protocol.Error))
	// LedPartitions returns the partitions of the state topic whose coordinators are local.
	LedPartitions() []int32
	// DoAtPartition is like Do or DoLinearizable, but selects the coordinator by its partition.
	DoAtPartition(partition int32, linearizable bool, run coordinator.Command[C], reject func(*protocol.Error))
}

// tenantStateMachine is a coordinator that accounts for memory by tenant.
type tenantStateMachine interface {
	coordination.StateMachine
	RunAs(caller fairshare.Tenant, f func())
}

// runAs wraps a command so that the coordinator memory that it allocates is charged to caller.
func runAs[C tenantStateMachine](caller fairshare.Tenant, run coordinator.Command[C]) coordinator.Command[C] {
	return func(now int64, coord C) { coord.RunAs(caller, func() { run(now, coord) }) }
}

// requireID returns a handle that rejects every command with INVALID_GROUP_ID if the group ID is
// empty. An authorization error takes precedence.
func (h Handle[C]) requireID() Handle[C] {
	if h.err == nil && h.id == "" {
		h.err = &protocol.Error{Kafka: kerr.InvalidGroupID}
	}
	return h
}

// groupClient returns the client identity that is recorded for a group member.
func (c *Call) groupClient() member.Client {
	return member.Client{ID: c.ClientID, Host: "/" + hostOf(c.Client), Connection: c.Connection.ID}
}

// resultCollector serializes a known number of asynchronous results and calls done after the last.
//
// A result can arrive while the caller is still starting operations. Callers therefore start with
// too high a count, usually by one, and collect the excess after they have started the last
// operation. This also calls done if there are no operations.
type resultCollector struct {
	mu        sync.Mutex
	remaining int
	done      func()
}

// expectOneMore increases the number of expected results by one. It must be called before the last
// result arrives.
//
// It adds two, because collect subtracts one.
func (c *resultCollector) expectOneMore() { c.collect(func() { c.remaining += 2 }) }

// collect records one result by calling set with c.mu held. It calls done after the last result.
func (c *resultCollector) collect(set func()) {
	c.mu.Lock()
	defer c.mu.Unlock()

	set()
	c.remaining--
	if c.remaining == 0 {
		c.done()
	}
}
