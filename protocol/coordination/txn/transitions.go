package txn

import (
	"maps"
	"math"
	"slices"
	"strings"
)

// maxProducerEpoch is the highest epoch assigned to a producer. The next epoch is reserved for its
// final transaction marker, after which the producer ID is rotated.
const maxProducerEpoch = math.MaxInt16 - 1

// isPrepared reports whether the outcome is decided but the markers may not all be written.
func (m *txnMetadata) isPrepared() bool { return m.state == prepareCommit || m.state == prepareAbort }

// isIdle reports whether the ID has no ongoing or prepared transaction.
func (m *txnMetadata) isIdle() bool { return m.state != ongoing && !m.isPrepared() }

// clientIDAndEpoch returns the producer ID and epoch that the client must use next.
func (m *txnMetadata) clientIDAndEpoch() (producer int64, epoch int16) {
	if m.nextProducerID != None {
		return m.nextProducerID, 0
	}
	return m.producerID, m.epoch
}

// isEpochBumpRetry reports whether producer and epoch identify the current producer before its last
// epoch bump, which means that it missed the response.
func (m *txnMetadata) isEpochBumpRetry(producer int64, epoch int16) bool {
	if epoch == None || epoch != m.lastProducerEpoch {
		return false
	}

	bumpedEpoch := producer == m.producerID && epoch+1 == m.epoch
	rotatedID := producer == m.prevProducerID && epoch >= maxProducerEpoch && m.epoch == 0
	return bumpedEpoch || rotatedID
}

// prepareAddPartitions returns metadata with topics added, starting a transaction if necessary. It
// clears lastProducerEpoch because the producer has used its current epoch.
func (m *txnMetadata) prepareAddPartitions(now int64, version int16, topics []Topic) *txnMetadata {
	next := *m
	if m.state != ongoing {
		next.state = ongoing
		next.startTime = now
		next.topics = nil
		next.raftGroup = 0
	}

	next.version = version
	next.lastProducerEpoch = None
	next.updateTime = now
	next.unused = false
	next.topics = mergeTopics(next.topics, topics)
	return &next
}

// withMinRaftGroup returns a copy of m whose Raft group ID is at least raftGroup. See
// AddPartitionsRequest.RaftGroup.
func (m *txnMetadata) withMinRaftGroup(raftGroup uint64) *txnMetadata {
	next := *m
	next.raftGroup = max(m.raftGroup, raftGroup)
	return &next
}

// prepareInit returns metadata with a bumped epoch, or with producer ID nextID if the epoch is
// exhausted. lastProducerEpoch is the requester's previous epoch, or None for a new producer
// instance.
func (m *txnMetadata) prepareInit(now int64, timeout int32, nextID int64, lastProducerEpoch int16) *txnMetadata {
	next := *m
	next.state = empty
	next.topics = nil
	next.startTime = None
	next.updateTime = now
	next.timeoutMS = timeout
	next.lastProducerEpoch = lastProducerEpoch

	if m.epoch >= maxProducerEpoch {
		next.prevProducerID = m.producerID
		next.producerID = nextID
		next.epoch = 0
	} else {
		next.epoch++
	}
	return &next
}

// prepareEndV1 returns the PrepareCommit or PrepareAbort entry with an unchanged producer epoch. The
// markers use protocol V1, regardless of the version with which the partitions were added.
func (m *txnMetadata) prepareEndV1(now int64, commit bool) *txnMetadata {
	next := *m
	next.state = prepareAbort
	next.version = 0
	next.updateTime = now
	if commit {
		next.state = prepareCommit
	}
	return &next
}

// prepareEndV2 is like prepareEndV1 but bumps the producer epoch, so that earlier requests cannot
// become part of the next transaction. The coordinator also uses it to fence producers of either
// version. nextID is the new producer ID if the epoch is exhausted. See prepareInit for
// lastProducerEpoch.
func (m *txnMetadata) prepareEndV2(now int64, commit bool, nextID int64, lastProducerEpoch int16) *txnMetadata {
	next := m.prepareEndV1(now, commit)
	next.version = 2
	next.lastProducerEpoch = lastProducerEpoch
	next.epoch = m.epoch + 1
	if m.epoch >= maxProducerEpoch {
		next.nextProducerID = nextID
		next.epoch = math.MaxInt16
	}
	return next
}

// prepareComplete returns the CompleteCommit or CompleteAbort metadata for a prepared transaction.
func (m *txnMetadata) prepareComplete(now int64) *txnMetadata {
	next := *m
	next.state = completeAbort
	next.topics = nil
	next.raftGroup = 0
	next.updateTime = now

	if m.state == prepareCommit {
		next.state = completeCommit
	}

	if m.nextProducerID != None {
		next.prevProducerID = m.producerID
		next.producerID = m.nextProducerID
		next.nextProducerID = None
		next.epoch = 0
	}
	return &next
}

// mergeTopics returns the sorted, deduplicated union of a and b. a must be normalized; b may be raw
// client input.
func mergeTopics(a, b []Topic) []Topic {
	b = normalizeTopics(b)
	all := make([]Topic, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch c := strings.Compare(a[0].Name, b[0].Name); {
		case c < 0:
			all = append(all, a[0])
			a = a[1:]
		case c > 0:
			all = append(all, b[0])
			b = b[1:]
		default:
			partitions := slices.Concat(a[0].Partitions, b[0].Partitions)
			slices.Sort(partitions)
			all = append(all, Topic{Name: a[0].Name, Partitions: slices.Compact(partitions)})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(all, a...), b...)
}

// normalizeTopics sorts and deduplicates topics and partitions. Clients may repeat a topic for each
// partition.
func normalizeTopics(topics []Topic) []Topic {
	if len(topics) == 1 && len(topics[0].Partitions) == 1 {
		return []Topic{{Name: strings.Clone(topics[0].Name), Partitions: topics[0].Partitions}}
	}

	byTopic := make(map[string][]int32)
	for _, t := range topics {
		if len(t.Partitions) > 0 {
			byTopic[t.Name] = append(byTopic[t.Name], t.Partitions...)
		}
	}

	all := make([]Topic, 0, len(byTopic))
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		slices.Sort(byTopic[name])
		all = append(all, Topic{Name: strings.Clone(name), Partitions: slices.Compact(byTopic[name])})
	}
	return all
}

// hasPartition reports whether a partition is in the transaction.
func (m *txnMetadata) hasPartition(topic string, partition int32) bool {
	i, found := slices.BinarySearchFunc(m.topics, topic, func(t Topic, name string) int {
		return strings.Compare(t.Name, name)
	})
	if !found {
		return false
	}
	_, found = slices.BinarySearch(m.topics[i].Partitions, partition)
	return found
}

// hasAllPartitions reports whether every partition in topics is in the transaction.
func (m *txnMetadata) hasAllPartitions(topics []Topic) bool {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if !m.hasPartition(t.Name, p) {
				return false
			}
		}
	}
	return true
}

// countPartitions returns the total number of partitions in topics.
func countPartitions(topics []Topic) (n int) {
	for _, t := range topics {
		n += len(t.Partitions)
	}
	return n
}
