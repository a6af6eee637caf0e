package replica

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// leadershipChecks holds responses until a quorum confirms that this replica is still the leader
// (ReadIndex in etcd). A stale leader, for example after a pause or network partition, lacks its
// successor's writes. Checks guard ConfirmLeadership responses and producer sequence and epoch
// errors. A producer that received such an error from a stale leader would reset and write
// duplicates.
type leadershipChecks struct{ pending []leadershipCheck }

type leadershipCheck struct {
	round       uint64 // Raft confirmation round, or 0 if not yet requested
	onConfirmed func()
	onFailed    func(*protocol.Error)
}

// ConfirmLeadership verifies that the replica is the leader in Epoch. Done receives nil once a
// quorum confirms leadership after the request arrived, which guarantees that the leader's state
// was current at that time.
type ConfirmLeadership struct {
	Epoch int32
	Done  func(*protocol.Error)
}

func (l *ConfirmLeadership) stage(c *partitionHandler) {
	if l.Epoch != c.epoch {
		l.reject(notLeader(0))
		return
	}
	c.checks.add(func() { l.Done(nil) }, l.reject)
}

func (l *ConfirmLeadership) reject(cause *protocol.Error) { l.Done(cause) }

// resetsProducer reports whether err causes a producer to reset its sequence state.
func resetsProducer(err *protocol.Error) bool {
	switch err.Kafka {
	case kerr.OutOfOrderSequenceNumber, kerr.InvalidProducerEpoch, kerr.UnknownProducerID:
		return true
	}
	return false
}

func (c *leadershipChecks) add(onConfirmed func(), onFailed func(*protocol.Error)) {
	c.pending = append(c.pending, leadershipCheck{onConfirmed: onConfirmed, onFailed: onFailed})
}

// needsRound reports whether any check has no confirmation round yet.
func (c *leadershipChecks) needsRound() bool {
	return len(c.pending) > 0 && c.pending[len(c.pending)-1].round == 0
}

// assignRound assigns round to all unassigned checks.
func (c *leadershipChecks) assignRound(round uint64) {
	for i := range c.pending {
		if c.pending[i].round == 0 {
			c.pending[i].round = round
		}
	}
}

// completeThrough completes the checks confirmed by round or an earlier round.
func (c *leadershipChecks) completeThrough(round uint64) {
	for len(c.pending) > 0 && c.pending[0].round != 0 && c.pending[0].round <= round {
		c.pending[0].onConfirmed()
		c.pending = c.pending[1:]
	}
}

// failAll fails all pending checks with the retriable error cause.
func (c *leadershipChecks) failAll(cause *protocol.Error) {
	for _, r := range c.pending {
		r.onFailed(cause)
	}
	c.pending = nil
}
