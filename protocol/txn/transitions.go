package txn

import (
	"maps"
	"math"
	"slices"
	"strings"
)

// lastEpoch is the largest epoch that a producer is given. The one after it is only for the marker
// that ends its last transaction: then the transactional id goes on with another producer id.
const lastEpoch = math.MaxInt16 - 1

// preparing reports whether the end of the transaction is decided, and partitions may not know it.
func (e *entry) preparing() bool { return e.state == prepareCommit || e.state == prepareAbort }

// over reports whether there is no transaction now.
func (e *entry) over() bool { return e.state != ongoing && !e.preparing() }

// identity is what the producer is to call itself after this entry.
func (e *entry) identity() (producer int64, epoch int16) {
	if e.next != None {
		return e.next, 0
	}
	return e.producer, e.epoch
}

// following reports whether a producer that calls itself so is the one that was given the present
// epoch, and did not hear of it.
func (e *entry) following(producer int64, epoch int16) bool {
	if epoch == None || epoch != e.last {
		return false
	}
	return producer == e.producer && epoch+1 == e.epoch || producer == e.previous && epoch >= lastEpoch && e.epoch == 0
}

// added has partitions in the transaction, and begins one if none is open. Whoever does so knows
// its epoch.
func (e *entry) added(now int64, version int16, topics []Topic) *entry {
	n := *e
	if e.state != ongoing {
		n.state, n.started, n.topics, n.raftGroup = ongoing, now, nil, 0
	}
	n.version, n.last, n.updated, n.unused = version, None, now, false
	n.topics = union(n.topics, topics)
	return &n
}

// upTo has the transaction's topics be no older than a shard; see Addition.Shard.
func (e *entry) upTo(raftGroup uint64) *entry {
	n := *e
	n.raftGroup = max(e.raftGroup, raftGroup)
	return &n
}

// initialised has the producer go on with another epoch, or with the producer id next if there is
// none left. last is what it called itself before, None if it is another one.
func (e *entry) initialised(now int64, timeout int32, next int64, last int16) *entry {
	n := *e
	n.state, n.topics, n.started, n.updated = empty, nil, None, now
	n.timeout, n.last = timeout, last
	if e.epoch >= lastEpoch {
		n.previous, n.producer, n.epoch = e.producer, next, 0
	} else {
		n.epoch++
	}
	return &n
}

// prepareEndV1 returns the PrepareCommit or PrepareAbort entry with an unchanged producer epoch. The
// markers use protocol V1, regardless of the version with which the partitions were added.
func (e *entry) prepareEndV1(now int64, commit bool) *entry {
	n := *e
	n.state, n.version, n.updated = prepareAbort, 0, now
	if commit {
		n.state = prepareCommit
	}
	return &n
}

// prepareEndV2 is like prepareEndV1 but bumps the producer epoch, so that earlier requests cannot become
// part of the next transaction. The coordinator also uses it to fence producers of either version. next
// is the new producer ID if the epoch is exhausted. last is as for initialised.
func (e *entry) prepareEndV2(now int64, commit bool, next int64, last int16) *entry {
	n := e.prepareEndV1(now, commit)
	n.version = 2
	if n.last, n.epoch = last, e.epoch+1; e.epoch >= lastEpoch {
		n.next, n.epoch = next, math.MaxInt16
	}
	return n
}

// completed has a decided transaction over.
func (e *entry) completed(now int64) *entry {
	n := *e
	n.state, n.topics, n.raftGroup, n.updated = completeAbort, nil, 0, now
	if e.state == prepareCommit {
		n.state = completeCommit
	}
	if e.next != None {
		n.previous, n.producer, n.next, n.epoch = e.producer, e.next, None, 0
	}
	return &n
}

// union returns the partitions of both, in order of topic and partition, each once. a is so
// already, b is as a client sent it.
func union(a, b []Topic) []Topic {
	b = ordered(b)
	all := make([]Topic, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch c := strings.Compare(a[0].Name, b[0].Name); {
		case c < 0:
			all, a = append(all, a[0]), a[1:]
		case c > 0:
			all, b = append(all, b[0]), b[1:]
		default:
			partitions := slices.Concat(a[0].Partitions, b[0].Partitions)
			slices.Sort(partitions)
			all = append(all, Topic{a[0].Name, slices.Compact(partitions)})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(all, a...), b...)
}

// ordered returns partitions in order of topic and partition, each once, whatever a client makes of
// them: a topic may be named as often as it has partitions.
func ordered(topics []Topic) []Topic {
	if len(topics) == 1 && len(topics[0].Partitions) == 1 {
		return []Topic{{strings.Clone(topics[0].Name), topics[0].Partitions}}
	}
	of := make(map[string][]int32)
	for _, t := range topics {
		if len(t.Partitions) > 0 {
			of[t.Name] = append(of[t.Name], t.Partitions...)
		}
	}
	all := make([]Topic, 0, len(of))
	for _, name := range slices.Sorted(maps.Keys(of)) {
		slices.Sort(of[name])
		all = append(all, Topic{strings.Clone(name), slices.Compact(of[name])})
	}
	return all
}

// has reports whether a partition is in the transaction.
func (e *entry) has(topic string, partition int32) bool {
	at, has := slices.BinarySearchFunc(e.topics, topic, func(t Topic, name string) int { return strings.Compare(t.Name, name) })
	if !has {
		return false
	}
	_, has = slices.BinarySearch(e.topics[at].Partitions, partition)
	return has
}

// covers reports whether all of these partitions are in the transaction.
func (e *entry) covers(topics []Topic) bool {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if !e.has(t.Name, p) {
				return false
			}
		}
	}
	return true
}

// partitions counts those of all topics.
func partitions(topics []Topic) (n int) {
	for _, t := range topics {
		n += len(t.Partitions)
	}
	return n
}
