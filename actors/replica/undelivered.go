package replica

import "github.com/troupe-mq/troupe/actors"

// Requests sent to a stopped replica fail, so that the sender retries with the current leader.
var (
	_ actors.Request = (*Records)(nil)
	_ actors.Request = (*EndTransaction)(nil)
	_ actors.Request = (*verificationResult)(nil)
	_ actors.Request = (*Trim)(nil)
	_ actors.Request = (*Tend)(nil)
	_ actors.Request = (*Keep)(nil)
	_ actors.Request = (*ConfirmLeadership)(nil)
	_ actors.Request = (*Barrier)(nil)
	_ actors.Request = (*DescribeProducers)(nil)
	_ actors.Request = (*Command)(nil)
	_ actors.Request = (*Checkpoint)(nil)
	_ actors.Request = (*Observe)(nil)
)

// OnUndelivered implements actors.Asking.
func (m *Records) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Trim) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Tend) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Keep) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *ConfirmLeadership) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Barrier) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *DescribeProducers) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Command) OnUndelivered() { m.Done(CommandResult{Failed: notLeader(0)}) }

// OnUndelivered implements actors.Asking.
func (m *Checkpoint) OnUndelivered() { m.Done() }

// OnUndelivered implements actors.Asking.
func (m *Observe) OnUndelivered() {
	if m.Gone != nil {
		m.Gone()
	}
}
