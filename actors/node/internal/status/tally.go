package status

import (
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// tally keeps what replicas have counted, so that sums over them do not go back when one leaves the
// node, or does not answer in time: whoever reads them would take that for a node that began anew.
type tally struct {
	last map[*replica.FinalCounters]counted // when the replica answered last; until it has stopped
	// gone is of those that have stopped, by topic; "" is of topics that are not there any more
	gone map[string]replica.Counters
}

type counted struct {
	topic  string
	counts replica.Counters
}

// rest takes what was read of replicas, and returns by topic what all others have counted.
func (t *tally) rest(read []ReplicaStats, image *metadata.Image) map[string]replica.Counters {
	if t.last == nil {
		t.last, t.gone = make(map[*replica.FinalCounters]counted), make(map[string]replica.Counters)
	}
	heard := make(map[*replica.FinalCounters]bool, len(read))
	for i := range read {
		r := &read[i]
		heard[r.total], t.last[r.total] = true, counted{r.Topic, r.Status.Counts}
	}
	rest := make(map[string]replica.Counters)
	for of, c := range t.last {
		if heard[of] {
			continue
		}
		if all := of.Load(); all != nil {
			t.gone[c.topic] = t.gone[c.topic].Plus(*all)
			delete(t.last, of)
			continue
		}
		rest[c.topic] = rest[c.topic].Plus(c.counts)
	}
	for topic, c := range t.gone {
		if image.Topics[topic] == nil && topic != nodectx.MetaTopic {
			delete(t.gone, topic)
			topic = ""
			t.gone[topic] = t.gone[topic].Plus(c)
		}
	}
	for topic, c := range t.gone {
		rest[topic] = rest[topic].Plus(c)
	}
	return rest
}
