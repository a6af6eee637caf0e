package faultinject

import (
	"errors"

	"github.com/troupe-mq/troupe/storage"
)

// errPower is what a disk without power says to whoever writes.
var errPower = errors.New("faults: the disk has no power")

// Unpower takes the power of a node's disk: from now on nothing that the node writes gets there,
// and the node breaks over it. What was written before is durable, which is what the store promised
// when it said so. false gives the power back, for the node's next life. A store in memory has the
// same by itself: see memory.Store.
func (f *Faults) Unpower(off bool) { f.off.Store(off) }

// write writes if there is power.
func (s onDisk) write(f func() error) error {
	if s.faults.off.Load() {
		return errPower
	}
	return f()
}

// Write implements storage.Store.
func (s onDisk) Write(all []storage.Append) error {
	return s.write(func() error { return s.Store.Write(all) })
}

// WriteNode implements storage.Store.
func (s onDisk) WriteNode(n storage.Node) error {
	return s.write(func() error { return s.Store.WriteNode(n) })
}

// SetMaxCreatedReplica implements storage.Store.
func (s onDisk) SetMaxCreatedReplica(r storage.ReplicaID) error {
	return s.write(func() error { return s.Store.SetMaxCreatedReplica(r) })
}

// Reclaim implements storage.Tidier.
func (s onDisk) Reclaim() (more bool, err error) {
	err = s.write(func() (err error) { more, err = s.Store.Reclaim(); return err })
	return more, err
}
