package txn

// What a client may choose.
const (
	maxIDBytes = 1024 // of a transactional id; every record repeats it
	// MostPartitions is how many partitions a transaction may have: every one that is added has all of
	// them written again.
	MostPartitions = 10_000
)

// What things take in memory beside their strings, about.
const (
	idOverhead        = 224
	topicOverhead     = 48
	partitionOverhead = 4
)

// bytes is about what a transactional id takes.
func (t *transaction) bytes() int64 { return int64(len(t.id)) + idOverhead + t.joinedBytes() }

// joinedBytes is the part of it that is for the partitions of its transaction.
func (t *transaction) joinedBytes() (n int64) {
	for _, topic := range t.topics {
		n += int64(len(topic.Name)+partitionOverhead*len(topic.Partitions)) + topicOverhead
	}
	return n
}
