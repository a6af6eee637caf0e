package txn

// Limits on client input.
const (
	maxIDBytes = 1024 // every record repeats the transactional ID
	// MaxPartitions is the maximum number of partitions in a transaction. Each addition rewrites
	// the entire list.
	MaxPartitions = 10_000
)

// Estimated memory overhead in bytes, excluding strings.
const (
	idOverhead        = 352
	topicOverhead     = 48
	partitionOverhead = 4
)

// memoryBytes returns the estimated memory usage of t.
func (t *transaction) memoryBytes() int64 { return int64(len(t.id)) + idOverhead + t.partitionBytes() }

// partitionBytes returns the estimated memory usage of the transaction's partition list.
func (t *transaction) partitionBytes() (n int64) {
	for _, topic := range t.topics {
		n += int64(len(topic.Name)+partitionOverhead*len(topic.Partitions)) + topicOverhead
	}
	return n
}
