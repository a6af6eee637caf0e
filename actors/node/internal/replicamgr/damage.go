package replicamgr

import (
	"errors"
	"fmt"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// watched is the node's store as it is read: whoever finds out that something is not what was
// written, the replica whose it is hears of it and is quarantined.
type watched struct {
	storage.Store
	hosting *Hosting
}

// Entries implements storage.Store.
func (w watched) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	entries, err := w.Store.Entries(r, lo, hi, maxBytes)
	return entries, w.judged(r, err, func() error { return w.entries(r, lo, hi, maxBytes) })
}

// EntriesWithAlloc implements storage.Placer.
func (w watched) EntriesWithAlloc(r storage.ReplicaID, lo, hi, maxBytes uint64, room func(bytes int) []byte) ([]*raftpb.Entry, error) {
	entries, err := storage.EntriesWithAlloc(w.Store, r, lo, hi, maxBytes, room)
	return entries, w.judged(r, err, func() error { return w.entries(r, lo, hi, maxBytes) })
}

// entries reads some only to see that it can.
func (w watched) entries(r storage.ReplicaID, lo, hi, maxBytes uint64) error {
	_, err := w.Store.Entries(r, lo, hi, maxBytes)
	return err
}

// Checkpoint implements storage.Store.
func (w watched) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	c, err := w.Store.Checkpoint(r)
	return c, w.judged(r, err, func() error { _, err := w.Store.Checkpoint(r); return err })
}

// judged is what a reader is told; again reads the same once more.
func (w watched) judged(r storage.ReplicaID, err error, again func() error) error {
	if errors.Is(err, storage.ErrCorrupt) && errors.Is(err, syscall.EIO) && !w.hosting.readTwice(r, again) {
		return fmt.Errorf("%w: %w", errPassing, err)
	}
	return w.hosting.judged(r, err)
}

// Floor implements storage.Floored.
func (w watched) Floor() uint64 { return storage.FloorOf(w.Store) }

// errPassing marks why a replica cannot be opened or read now although its data may be good.
var errPassing = errors.New("not for now")

// judged has a replica hear of damage, and marks an error that says nothing of its data.
func (hs *Hosting) judged(r storage.ReplicaID, err error) error {
	switch {
	case err == nil, errors.Is(err, storage.ErrNotFound), errors.Is(err, storage.ErrOutOfRange):
		return err
	case !errors.Is(err, storage.ErrCorrupt):
		return fmt.Errorf("%w: %w", errPassing, err)
	}
	hs.damaged(r, err)
	return err
}

// damaged has a replica hear of damage, if it runs.
func (hs *Hosting) damaged(r storage.ReplicaID, cause error) {
	hs.misreads.condemn(r, cause)
	hs.replicas.Each(func(ref *replica.Ref) {
		if ref.Replica == r {
			ref.Send(&replica.CorruptionDetected{Cause: cause})
		}
	})
}

// Store is what the node has stored, for those who look at it. Only the node writes to it.
func (hs *Hosting) Store() storage.Store { return watched{hs.Disk, hs} }
