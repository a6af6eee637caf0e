package txnmarker

import "github.com/troupe-mq/troupe/protocol/batch"

// Request specifies the marker of a decided transaction and the partitions that need it. It is sent
// between nodes as JSON.
type Request struct {
	batch.Marker
	// Version is the producer's transaction version (KIP-1228). From version 2, the marker's epoch
	// is one higher than that of the transaction's batches.
	Version int8    `json:"Version"`
	Topics  []Topic `json:"Topics"`
}

// Topic lists partitions of one topic.
type Topic struct {
	Name       string  `json:"Name"`
	Partitions []int32 `json:"Partitions"`
}

// Failure identifies a partition whose marker is not known to be committed.
type Failure struct {
	RequestIndex int    `json:"RequestIndex"` // zero-based position in the request list
	Topic        string `json:"Topic"`
	Partition    int32  `json:"Partition"`
	// Code is a Kafka error code. INVALID_PRODUCER_EPOCH (the partition has a newer producer epoch,
	// so the transaction is not open) and TRANSACTION_COORDINATOR_FENCED (it has a newer
	// coordinator epoch) are final. For other codes the outcome is unknown, and the marker must be
	// resent.
	Code    int16  `json:"Code"`
	Message string `json:"Message"`
}
