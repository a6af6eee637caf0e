package storage

import "go.etcd.io/raft/v3/raftpb"

// Cost measures an append against the transaction size limits. Keys and small records count toward
// Bytes; entry data does not.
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

// A store packs consecutive entries under one key, up to these limits. A single entry may be
// larger. With its header, a pack fits the 1 MiB buffers of the fetch path.
const (
	MaxPackBytes   = 992 << 10
	MaxPackEntries = 1000
)

const (
	recordCostBytes      = 224     // a key and a small value
	pointerCostBytes     = 64      // a key and the location of a large value
	checkpointChunkBytes = 4 << 20 // checkpoint bytes per key
)

// Plus adds two costs.
func (c Cost) Plus(d Cost) Cost { return Cost{Keys: c.Keys + d.Keys, Bytes: c.Bytes + d.Bytes} }

// Fits reports whether c is within the limits of one Write. Every Store must accept such a write.
func (c Cost) Fits() bool { return c.Keys <= MaxKeys && c.Bytes <= MaxBytes }

// Cost returns the transaction cost of the append.
func (a *Append) Cost() Cost {
	c := Cost{Keys: 1, Bytes: recordCostBytes}.Plus(entriesCost(a.Entries)).Plus(entriesCost(a.NextEntries))
	if a.Remove {
		c.Keys += 2 // the tombstone and the checkpoint
	}

	if a.Checkpoint != nil {
		chunks := len(a.Checkpoint.Machine) / checkpointChunkBytes
		c = c.Plus(Cost{Keys: 1 + chunks, Bytes: recordCostBytes + chunks*pointerCostBytes})
	}
	return c
}

// entriesCost returns an upper bound on the cost of the packs that hold entries. A pack ends
// because of its size only if the next entry does not fit, so it exceeds MaxPackBytes together with
// the next pack. There are therefore at most two such packs per MaxPackBytes of data.
func entriesCost(entries []*raftpb.Entry) Cost {
	bytes := 0
	for _, e := range entries {
		bytes += len(e.Data)
	}

	endedByCount := len(entries) / MaxPackEntries
	endedBySize := 2 * bytes / MaxPackBytes
	packs := min(len(entries), 1+endedByCount+endedBySize)
	return Cost{Keys: packs, Bytes: packs * pointerCostBytes}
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
