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

func (m *ConfirmLeadership) stage(c *partitionHandler) {
	if m.Epoch != c.epoch {
		m.reject(notLeader(0))
		return
	}
	c.checks.add(func() { m.Done(nil) }, m.reject)
}

func (m *ConfirmLeadership) reject(cause *protocol.Error) { m.Done(cause) }

// resetsProducer reports whether err causes a producer to reset its sequence state.
func resetsProducer(err *protocol.Error) bool {
	switch err.Kafka {
	case kerr.OutOfOrderSequenceNumber, kerr.InvalidProducerEpoch, kerr.UnknownProducerID:
		return true
	}
	return false
}

func (d *leadershipChecks) add(onConfirmed func(), onFailed func(*protocol.Error)) {
	d.pending = append(d.pending, leadershipCheck{0, onConfirmed, onFailed})
}

// needsRound reports whether any check has no confirmation round yet.
func (d *leadershipChecks) needsRound() bool {
	return len(d.pending) > 0 && d.pending[len(d.pending)-1].round == 0
}

// assignRound assigns round to all unassigned checks.
func (d *leadershipChecks) assignRound(round uint64) {
	for i := range d.pending {
		if d.pending[i].round == 0 {
			d.pending[i].round = round
		}
	}
}

// completeThrough completes the checks confirmed by round or an earlier round.
func (d *leadershipChecks) completeThrough(round uint64) {
	for len(d.pending) > 0 && d.pending[0].round != 0 && d.pending[0].round <= round {
		d.pending[0].onConfirmed()
		d.pending = d.pending[1:]
	}
}

// failAll fails all pending checks with the retriable error cause.
func (d *leadershipChecks) failAll(cause *protocol.Error) {
	for _, r := range d.pending {
		r.onFailed(cause)
	}
	d.pending = nil
}
