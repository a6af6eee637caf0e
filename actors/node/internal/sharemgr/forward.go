package sharemgr

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Requests to a moving or unresponsive coordinator are retried for about one election. Members'
// acknowledgements wait during that time.
const coordinatorTimeout = 5 * time.Second

// ExecuteStateCommand sends a command to the share coordinator of its key, on any node. It does not
// block, and calls done exactly once on any goroutine.
//
// A missing state is created only if the group consumes the partition, because any other state
// could never be deleted.
func (m *Manager) ExecuteStateCommand(c sharestate.Command, done sharestate.Callback) {
	deadline := m.nodeCtx.Now().Add(coordinatorTimeout)
	if c.Op != sharestate.Read {
		m.sendStateCommand(c, deadline, done)
		return
	}

	first := c
	first.MustExist = true
	m.sendStateCommand(first, deadline, func(state sharestate.State, err *kerr.Error) {
		isUninitialized := err == nil && state.Uninitialized()
		if err == kerr.GroupIDNotFound || isUninitialized {
			m.initialize(c, deadline, done)
			return
		}
		done(state, err)
	})
}

// initialize executes a Read command for a state that is missing or uninitialized. For an added
// partition, it also persists start offset 0. Otherwise the caller applies the group's reset policy.
func (m *Manager) initialize(read sharestate.Command, deadline time.Time, done sharestate.Callback) {
	m.queryPartitionInit(read.Key, deadline, func(added bool, err *kerr.Error) {
		if err != nil {
			done(sharestate.State{}, err)
			return
		}

		m.sendStateCommand(read, deadline, func(state sharestate.State, err *kerr.Error) {
			if err != nil || !added || !state.Uninitialized() {
				done(state, err)
				return
			}

			// Under the default reset policy, the group would skip the records that were written to
			// the added partition before its first fetch.
			state.Start = 0
			m.sendStateCommand(sharestate.Command{Op: sharestate.Write, Key: read.Key, State: state}, deadline, done)
		})
	})
}

// sendStateCommand routes a command to its share coordinator, with retries until the deadline.
// Retrying is safe: a write based on outdated state is rejected, and its sender reads again.
func (m *Manager) sendStateCommand(c sharestate.Command, deadline time.Time, done sharestate.Callback) {
	call := rpc.CoordinatorCall[sharestate.State]{
		Node:     m.nodeCtx,
		Leaders:  m.options.Leaders,
		Topic:    metadata.ShareGroupState,
		Key:      c.Key.String(),
		Deadline: deadline,
		Local:    func(done func(sharestate.State, *kerr.Error)) { m.executeLocal(c, done) },
		Remote: func(ctx context.Context, to metadata.NodeID) (sharestate.State, int16, error) {
			got, err := shareStateRPC.Call(ctx, m.nodeCtx.Transport, to, c)
			return got.State, got.Code, err
		},
	}
	call.Start(done)
}
