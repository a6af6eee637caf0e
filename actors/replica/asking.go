package replica

import "github.com/troupe-mq/troupe/actors"

// What is sent to a replica that has stopped is refused: whoever asked looks for the leader
// elsewhere.
var (
	_ actors.Request = (*Records)(nil)
	_ actors.Request = (*EndTransaction)(nil)
	_ actors.Request = (*joined)(nil)
	_ actors.Request = (*Trim)(nil)
	_ actors.Request = (*Tend)(nil)
	_ actors.Request = (*Keep)(nil)
	_ actors.Request = (*Confirm)(nil)
	_ actors.Request = (*Barrier)(nil)
	_ actors.Request = (*Remembered)(nil)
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
func (m *Confirm) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Barrier) OnUndelivered() { m.refuse(notLeader(0)) }

// OnUndelivered implements actors.Asking.
func (m *Remembered) OnUndelivered() { m.refuse(notLeader(0)) }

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
