package faultinject

import (
	"errors"

	"github.com/troupe-mq/troupe/storage"
)

// errPowerLoss is returned by writes during a simulated power loss.
var errPowerLoss = errors.New("faultinject: simulated disk power loss")

// SetPowerOff sets whether all disk writes fail, which is fatal to the node. Completed writes
// remain durable. Pass false before restarting the node. It does not affect memory.Store, which has
// its own fault injection.
func (f *Faults) SetPowerOff(off bool) { f.powerOff.Store(off) }

// writeIfPowered calls f, or returns errPowerLoss if the power is off.
func (s faultyDiskStore) writeIfPowered(f func() error) error {
	if s.faults.powerOff.Load() {
		return errPowerLoss
	}
	return f()
}

// Write implements storage.Store.
func (s faultyDiskStore) Write(all []storage.Append) error {
	return s.writeIfPowered(func() error { return s.Store.Write(all) })
}

// WriteNode implements storage.Store.
func (s faultyDiskStore) WriteNode(n storage.Node) error {
	return s.writeIfPowered(func() error { return s.Store.WriteNode(n) })
}

// SetMaxCreatedReplica implements storage.Store.
func (s faultyDiskStore) SetMaxCreatedReplica(r storage.ReplicaID) error {
	return s.writeIfPowered(func() error { return s.Store.SetMaxCreatedReplica(r) })
}

// Reclaim implements storage.Reclaimer.
func (s faultyDiskStore) Reclaim() (more bool, err error) {
	err = s.writeIfPowered(func() (err error) {
		more, err = s.Store.Reclaim()
		return err
	})
	return more, err
}
