package txn

// Join asks the coordinator of a transactional id whether a partition is part of the producer's
// transaction, and to make it so unless VerifyOnly. JSON between nodes.
//
// The answer is nil, or one of:
//   - CONCURRENT_TRANSACTIONS: the transaction before it is still being ended; ask again soon;
//   - NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS: ask again;
//   - TRANSACTION_ABORTABLE: it is not part of the transaction (VerifyOnly);
//   - INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, INVALID_TXN_STATE: final for this producer.
type Join struct {
	TransactionalID string `json:"TransactionalID"`
	ProducerID      int64  `json:"ProducerID"`
	ProducerEpoch   int16  `json:"ProducerEpoch"`
	Topic           string `json:"Topic"`
	Partition       int32  `json:"Partition"`
	// VerifyOnly is for requests of version 1 of transactions, whose clients add partitions themselves
	// (KIP-890 part 1).
	VerifyOnly bool `json:"VerifyOnly,omitempty"`
	// Shard is that of the topic's first partition; see Addition. An earlier build does not say it.
	RaftGroup uint64 `json:"Shard,omitempty"`
	// Among is for how many partitions of its node the producer's request is expected to ask, this one
	// included; 0 if that is not known. It is a hint for that node, and is not sent.
	Among int `json:"-"`
}

// Joins asks for several partitions to become part of the producer's transaction, all or none; the
// answer is as that to Join. JSON between nodes.
type Joins struct {
	TransactionalID string             `json:"TransactionalID"`
	ProducerID      int64              `json:"ProducerID"`
	ProducerEpoch   int16              `json:"ProducerEpoch"`
	Topics          map[string][]int32 `json:"Topics"`
	RaftGroup       uint64             `json:"Shard,omitempty"` // the newest of theirs; see Addition
}
