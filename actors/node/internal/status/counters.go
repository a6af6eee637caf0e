package status

import (
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// counterHistory retains replica counters, so that their sums stay monotonic when a replica stops.
// A decrease would look like a counter reset.
type counterHistory struct {
	last map[*replica.FinalCounters]topicCounters // last reading of each replica, until it stops
	// stopped holds the totals of stopped replicas by topic. Deleted topics use the key "".
	stopped map[string]replica.Counters
}

type topicCounters struct {
	topic  string
	counts replica.Counters
}

// unlistedCounters records the given readings and returns, by topic, the counters of all other
// replicas.
func (h *counterHistory) unlistedCounters(read []ReplicaStats, image *metadata.Image) map[string]replica.Counters {
	if h.last == nil {
		h.last = make(map[*replica.FinalCounters]topicCounters)
		h.stopped = make(map[string]replica.Counters)
	}

	listed := make(map[*replica.FinalCounters]bool, len(read))
	for i := range read {
		r := &read[i]
		listed[r.total] = true
		h.last[r.total] = topicCounters{topic: r.Topic, counts: r.Status.Counts}
	}

	// An unlisted replica that has not published its final counters yet retains its last reading.
	unlisted := make(map[string]replica.Counters)
	for final, c := range h.last {
		if listed[final] {
			continue
		}
		if all := final.Load(); all != nil {
			counts := *all
			counts.FetchedBytes = max(counts.FetchedBytes, c.counts.FetchedBytes) // A fetch can outlast the actor.
			counts.FetchesOfDeleted = max(counts.FetchesOfDeleted, c.counts.FetchesOfDeleted)
			h.stopped[c.topic] = h.stopped[c.topic].Plus(counts)
			delete(h.last, final)
			continue
		}
		unlisted[c.topic] = unlisted[c.topic].Plus(c.counts)
	}

	// Merging the totals of deleted topics bounds the map without decreasing the sum.
	for topic, c := range h.stopped {
		if image.Topics[topic] == nil && topic != nodectx.MetaTopic {
			delete(h.stopped, topic)
			topic = ""
			h.stopped[topic] = h.stopped[topic].Plus(c)
		}
	}

	for topic, c := range h.stopped {
		unlisted[topic] = unlisted[topic].Plus(c)
	}
	return unlisted
}
