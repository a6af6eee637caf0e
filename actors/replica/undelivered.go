package replica

import "github.com/troupe-mq/troupe/actors"

// Requests sent to a stopped replica fail, so that the sender retries with the current leader.
var (
	_ actors.Request = (*AppendRequest)(nil)
	_ actors.Request = (*EndTransaction)(nil)
	_ actors.Request = (*verificationResult)(nil)
	_ actors.Request = (*Trim)(nil)
	_ actors.Request = (*Maintain)(nil)
	_ actors.Request = (*AppendCompacted)(nil)
	_ actors.Request = (*ConfirmLeadership)(nil)
	_ actors.Request = (*Barrier)(nil)
	_ actors.Request = (*DescribeProducers)(nil)
	_ actors.Request = (*Command)(nil)
	_ actors.Request = (*Checkpoint)(nil)
	_ actors.Request = (*GetStatus)(nil)
)

// OnUndelivered implements actors.Request.
func (m *AppendRequest) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *Trim) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *Maintain) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *AppendCompacted) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *ConfirmLeadership) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *Barrier) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *DescribeProducers) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *Command) OnUndelivered() { m.Done(CommandResult{Failed: notLeader(0)}) }

// OnUndelivered implements actors.Request.
func (m *Checkpoint) OnUndelivered() { m.Done() }

// OnUndelivered implements actors.Request.
func (m *GetStatus) OnUndelivered() {
	if m.OnStopped != nil {
		m.OnStopped()
	}
}
