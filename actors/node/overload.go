package node

import "time"

// maxMailboxDelay is the wait for the CPU above which the node is overloaded. It equals one Raft tick.
const maxMailboxDelay = 100 * time.Millisecond

// isOverloaded reports whether the actors currently receive more work than they can process.
func (b *builder) isOverloaded() bool { return b.host.MailboxDelay() > maxMailboxDelay }
