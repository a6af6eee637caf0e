package replica

import "github.com/troupe-mq/troupe/actors"

// Requests sent to a stopped replica fail, so that the sender retries with the current leader.
var (
	_ actors.Request = (*AppendRequest)(nil)
	_ actors.Request = (*EndTransaction)(nil)
	_ actors.Request = (*verificationResult)(nil)
	_ actors.Request = (*Trim)(nil)
	_ actors.Request = (*Maintain)(nil)
	_ actors.Request = (*PreviewRetention)(nil)
	_ actors.Request = (*ReleaseEntries)(nil)
	_ actors.Request = (*AppendCompacted)(nil)
	_ actors.Request = (*ConfirmLeadership)(nil)
	_ actors.Request = (*Barrier)(nil)
	_ actors.Request = (*DescribeProducers)(nil)
	_ actors.Request = (*Command)(nil)
	_ actors.Request = (*Checkpoint)(nil)
	_ actors.Request = (*GetStatus)(nil)
)

// OnUndelivered implements actors.Request.
func (r *AppendRequest) OnUndelivered() { r.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (t *Trim) OnUndelivered() { t.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (m *Maintain) OnUndelivered() { m.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (r *PreviewRetention) OnUndelivered() { r.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (*ReleaseEntries) OnUndelivered() {}

// OnUndelivered implements actors.Request.
func (a *AppendCompacted) OnUndelivered() { a.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (l *ConfirmLeadership) OnUndelivered() { l.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (b *Barrier) OnUndelivered() { b.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (p *DescribeProducers) OnUndelivered() { p.reject(notLeader(0)) }

// OnUndelivered implements actors.Request.
func (c *Command) OnUndelivered() { c.Done(CommandResult{Failed: notLeader(0)}) }

// OnUndelivered implements actors.Request.
func (c *Checkpoint) OnUndelivered() { c.Done() }

// OnUndelivered implements actors.Request.
func (s *GetStatus) OnUndelivered() {
	if s.OnStopped != nil {
		s.OnStopped()
	}
}
