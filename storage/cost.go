package storage

import "go.etcd.io/raft/v3/raftpb"

// Cost measures an append against the transaction size limits. Small values are stored with their
// keys and count toward Bytes; large values do not.
type Cost struct {
	Keys  int
	Bytes int
}

// The limits suit the smallest store. storage/badger checks at compile time that they fit its
// minimum memtable size.
const (
	// MaxKeys and MaxBytes limit the total cost of one Write.
	MaxKeys  = 8_000
	MaxBytes = 768 << 10
	// MaxEntryBytes bounds the data of one entry. A Write may hold any number of such entries.
	MaxEntryBytes = 60 << 20
)

const (
	recordOverheadBytes  = 160     // key, metadata and a state record
	checkpointChunkBytes = 4 << 20 // checkpoint bytes per key
	inlineValueThreshold = 1 << 10 // values of at least this size are stored separately
)

// Plus adds two costs.
func (c Cost) Plus(d Cost) Cost { return Cost{c.Keys + d.Keys, c.Bytes + d.Bytes} }

// Fits reports whether c is within the limits of one Write. Every Store must accept such a write.
func (c Cost) Fits() bool { return c.Keys <= MaxKeys && c.Bytes <= MaxBytes }

// Cost returns the transaction cost of the append.
func (a *Append) Cost() Cost {
	c := Cost{Keys: 2, Bytes: 2 * recordOverheadBytes}.Plus(entriesCost(a.Entries)).Plus(entriesCost(a.NextEntries))
	if a.Checkpoint != nil {
		c.Keys += 1 + len(a.Checkpoint.Machine)/checkpointChunkBytes
		c.Bytes += inlineValueThreshold + recordOverheadBytes
	}
	return c
}

func entriesCost(entries []*raftpb.Entry) Cost {
	c := Cost{Keys: len(entries)}
	for _, e := range entries {
		c.Bytes += recordOverheadBytes / 2
		if len(e.Data) < inlineValueThreshold {
			c.Bytes += len(e.Data)
		}
	}
	return c
}

// DataBytes returns the bytes of entry data in the append.
func (a *Append) DataBytes() (n int64) {
	for _, entries := range [][]*raftpb.Entry{a.Entries, a.NextEntries} {
		for _, e := range entries {
			n += int64(len(e.Data))
		}
	}
	return n
}
