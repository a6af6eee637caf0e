package txn

// JoinRequest is a JSON RPC to the transaction coordinator. It adds a partition to a producer's
// transaction or, with VerifyOnly, checks that it was added.
//
// Possible errors:
//   - CONCURRENT_TRANSACTIONS: the previous transaction is still completing; retry shortly.
//   - NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS: retry.
//   - TRANSACTION_ABORTABLE: the partition is not in the transaction (VerifyOnly).
//   - INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, INVALID_TXN_STATE: fatal for this producer.
type JoinRequest struct {
	TransactionalID string `json:"TransactionalID"`
	ProducerID      int64  `json:"ProducerID"`
	ProducerEpoch   int16  `json:"ProducerEpoch"`
	Topic           string `json:"Topic"`
	Partition       int32  `json:"Partition"`
	// VerifyOnly is set for transaction protocol V1, in which clients add partitions explicitly
	// (KIP-890 part 1).
	VerifyOnly bool `json:"VerifyOnly,omitempty"`
	// RaftGroup is the Raft group ID of the topic's first partition; see AddPartitionsRequest.
	RaftGroup uint64 `json:"RaftGroup,omitempty"`
	// BatchSizeHint is the number of local partitions, including this partition, expected to join
	// for the same Produce request, or 0 if unknown. It is not transmitted.
	BatchSizeHint int `json:"-"`
}

// JoinBatchRequest is a JSON RPC that atomically adds several partitions to a transaction. It has
// the same errors as JoinRequest.
type JoinBatchRequest struct {
	TransactionalID string             `json:"TransactionalID"`
	ProducerID      int64              `json:"ProducerID"`
	ProducerEpoch   int16              `json:"ProducerEpoch"`
	Topics          map[string][]int32 `json:"Topics"`
	RaftGroup       uint64             `json:"RaftGroup,omitempty"` // see AddPartitionsRequest.RaftGroup
}
