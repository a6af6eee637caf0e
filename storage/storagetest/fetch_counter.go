package storagetest

import (
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// FetchCounter is a Store that counts the reads in the Fetch I/O class. It is safe for concurrent
// use.
type FetchCounter struct {
	storage.Store
	Reads atomic.Int64
}

// ReadEntries implements storage.OptionReader.
func (c *FetchCounter) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) ([]*raftpb.Entry, error) {
	if o.Class == iosched.Fetch {
		c.Reads.Add(1)
	}
	return storage.ReadEntries(c.Store, r, lo, hi, maxBytes, o)
}
