package raft

// Reclaimer is implemented by a Machine that uses the log as its data. The log retains all entries
// after Reclaimable.
type Reclaimer interface {
	// Reclaimable returns the highest applied index that may be deleted, or 0. It never decreases.
	Reclaimable() uint64
}

// Machine is the deterministic state machine replicated by a Raft group. Its methods are never
// called concurrently. An error indicates an invariant violation: the replica is quarantined and
// the operation is not acknowledged.
type Machine interface {
	// Append reports an uncommitted entry at index, which replaces any entries at or after index.
	// data is nil for empty and membership entries. It may be retained but must not be modified.
	Append(index, term uint64, data []byte) error
	// Apply applies the committed entry at index. It is called once per index, in order. The result
	// is returned to the proposer.
	Apply(index, term uint64, data []byte) (result any, err error)
	// Snapshot returns the state as of the last applied entry.
	Snapshot() []byte
	// Restore replaces the state with a result of Snapshot and discards uncommitted entries. A nil
	// snapshot is the initial state.
	Restore(snapshot []byte) error
}
