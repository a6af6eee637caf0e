package txnmarker

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Request specifies the marker of a decided transaction and the partitions that need it. It is sent
// between nodes as JSON.
type Request struct {
	batch.Marker
	// Version is the producer's transaction version (KIP-1228). From version 2, the marker's epoch
	// is one higher than that of the transaction's batches.
	Version int8    `json:"Version"`
	Topics  []Topic `json:"Topics"`
	// TimeoutMillis is the time the sender waits for the markers.
	TimeoutMillis int64 `json:"TimeoutMillis,omitempty"`
}

const (
	// MinTimeout is the initial wait for markers. The sender retries slower markers and proceeds
	// with the rest.
	MinTimeout = 50 * time.Millisecond
	// MaxTimeout is the maximum wait for markers.
	MaxTimeout = time.Second
)

// Timeout returns the longest timeout in requests, clamped to [MinTimeout, MaxTimeout].
func Timeout(requests []Request) time.Duration {
	wait := MinTimeout
	for _, request := range requests {
		millis := min(request.TimeoutMillis, MaxTimeout.Milliseconds())
		wait = max(wait, time.Duration(millis)*time.Millisecond)
	}
	return wait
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
