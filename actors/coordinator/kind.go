package coordinator

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Kind describes the coordinators of one topic.
type Kind[C coordination.StateMachine] struct {
	// Name identifies the kind in actor names and log messages.
	Name string
	// Topic is the internal topic that stores the coordinator state.
	Topic string
	// Partition maps a key to a partition index.
	Partition func(key string, partitions int) int32
	// New creates an empty state machine that charges its memory to the budget.
	New func(coordination.Budget) C
	// Retention is the interval between expiration checks. Zero disables them.
	Retention time.Duration
	// Memory is the node-wide state limit in bytes. Zero means unlimited.
	Memory int64
	// BatchBytes is the target record batch size, 1 MiB by default. A larger write gets its own
	// batch.
	BatchBytes int
	// AfterBatch, if set, is called with the leader epoch after each mailbox batch, to collect
	// state machine output other than writes. It must not block.
	AfterBatch func(machine C, epoch int32)
}

// defaultBatchBytes is the default for Kind.BatchBytes.
const defaultBatchBytes = 1 << 20
