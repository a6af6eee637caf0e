package txnmarker

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Ending is a transaction that is decided, and partitions that are to learn of it. JSON between
// nodes.
type Ending struct {
	batch.Marker
	// Version is that of transactions by which the producer works (KIP-1228): from 2 on the marker has
	// the epoch after that of the transaction's batches.
	Version int8    `json:"Version"`
	Topics  []Topic `json:"Topics"`
	// Wait is how long whoever asks waits for its markers, in ms; 0 of builds that do not say it.
	Wait int64 `json:"Wait,omitempty"`
}

const (
	// Soon is how long a node that asks for markers waits for the slowest of them, at first: it asks
	// again for what takes longer, and goes on with the rest.
	Soon = 50 * time.Millisecond
	// Longest is how long it waits at most.
	Longest = time.Second
)

// Wait is how long a question about markers waits for the slowest of them.
func Wait(all []Ending) time.Duration {
	wait := Soon
	for _, e := range all {
		wait = max(wait, time.Duration(min(e.Wait, Longest.Milliseconds()))*time.Millisecond)
	}
	return wait
}

// Topic are partitions of one topic.
type Topic struct {
	Name       string  `json:"Name"`
	Partitions []int32 `json:"Partitions"`
}

// Failure is a partition on which a marker is not committed, as far as is known.
type Failure struct {
	Ending    int    `json:"Ending"` // which one of those asked for, from 0
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	// Code is Kafka's. Final are INVALID_PRODUCER_EPOCH, by which the partition knows a later epoch of
	// the producer, so that the transaction is not open there, and TRANSACTION_COORDINATOR_FENCED, by
	// which it knows a later coordinator. With any other the marker may be committed or not, and is to
	// be sent again.
	Code    int16  `json:"Code"`
	Message string `json:"Message"`
}
