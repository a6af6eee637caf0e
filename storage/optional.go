package storage

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage/iosched"
)

// This file defines optional Store interfaces. The in-memory store implements only IndexChecker. A
// Store wrapper must forward them to the underlying store.

// Reclaimer is a Store that defers deleting trimmed entries and freeing disk space.
type Reclaimer interface {
	// Reclaim performs a bounded amount of cleanup, costing at most one small Write, and reports
	// whether more is pending. The group commit writer calls it when idle, but a Write can start
	// meanwhile. Errors are fatal to the process.
	Reclaim() (more bool, err error)
}

// FloorReporter is a Store that records a durability floor, a transaction known to be durable, to
// detect the loss of recent writes.
type FloorReporter interface {
	// Floor returns the minimum transaction version that the store had to contain on open, or 0 if
	// unknown.
	Floor() uint64
}

// FloorOf returns the durability floor of s, or 0 if s does not record one.
func FloorOf(s Store) uint64 {
	if f, ok := s.(FloorReporter); ok {
		return f.Floor()
	}
	return 0
}

// ReadOptions controls the memory and the priority of a read. With the zero value, the read is
// equivalent to Store.Entries.
type ReadOptions struct {
	// Alloc, if non-nil, provides reusable buffers for large entries. It must not block. It must return
	// exactly the requested length, and need not zero the buffer.
	Alloc func(bytes int) []byte
	// Class schedules the read if it misses the page cache.
	Class iosched.Class
	// PeekBytes, if positive, allows the store to return only that many leading bytes of each entry's
	// data, without verifying them. The caller must treat such data as a hint.
	PeekBytes int
}

// OptionReader is a Store that supports ReadOptions.
type OptionReader interface {
	// ReadEntries is like Entries, with options.
	ReadEntries(r ReplicaID, lo, hi, maxBytes uint64, o ReadOptions) ([]*raftpb.Entry, error)
}

// ReadEntries is like s.Entries. It applies o if s is an OptionReader.
func ReadEntries(s Store, r ReplicaID, lo, hi, maxBytes uint64, o ReadOptions) ([]*raftpb.Entry, error) {
	if p, ok := s.(OptionReader); ok {
		return p.ReadEntries(r, lo, hi, maxBytes, o)
	}
	return s.Entries(r, lo, hi, maxBytes)
}

// TableChecker is a Store whose table files can be scrubbed for latent corruption.
type TableChecker interface {
	// CheckTables verifies table checksums and returns the number of bytes read. It returns an
	// error if a live table is corrupt.
	CheckTables() (bytes int64, err error)
}

// CorruptionReporter is a Store that reads entries for its own maintenance, such as an erasure. It
// cannot repair them, and the work that needs them fails until they are repaired.
type CorruptionReporter interface {
	// TakeCorruptRanges returns the ranges in which these reads have found corruption since the
	// last call. Any number of a range's entries can be corrupt.
	TakeCorruptRanges() []EntryRange
}

// EntryRange identifies the entries [From, To) of a replica.
type EntryRange struct {
	Replica  ReplicaID
	From, To uint64
}

// BallastRestorer is a Store that reserves disk space in a ballast file, which it shrinks if the
// disk is completely full.
type BallastRestorer interface {
	// RestoreBallast restores the configured size of the ballast file if twice that size is free
	// above the low watermark. Later calls enlarge the file in steps if the store's write buffers
	// need it. It may be slow. It must not be called concurrently.
	RestoreBallast() error
}

// IndexChecker is a Store that can verify the index of old entries in the background after it opens.
type IndexChecker interface {
	// IndexCorruptions reports whether the verification has ended, and then returns the corrupt
	// replicas that it found. The store does not make them suspect. Each cause wraps ErrCorrupt. The
	// caller owns the map.
	IndexCorruptions() (causes map[ReplicaID]error, done bool)
	// StartupDamage returns the damaged entries that Open and the verification have found. They are
	// not part of IndexCorruptions. The result is complete once the verification has ended. It omits
	// suspect replicas and trimmed entries, but may include entries that were repaired since.
	StartupDamage() []*Damage
}
