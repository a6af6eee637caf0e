package handler

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// mostPartitionsAtOnce is the most partitions that one request may create (Kafka's
// MAX_PARTITIONS_PER_BATCH).
const mostPartitionsAtOnce = supervisor.MaxPartitionsPerRequest

// mostAtOnce is how many parts of one request are worked on at a time: enough to share syncs, few
// enough to leave the processors to other clients.
const mostAtOnce = 64

// errTooManyAtOnce refuses a request as Kafka does.
var errTooManyAtOnce = protocol.Errorf(kerr.PolicyViolation,
	"Excessively large number of partitions per request: %d are the most.", mostPartitionsAtOnce)

// siblings are the topics of one request that are planned side by side: what they get is in no
// image yet when the next one is looked at. The zero value is of a request that has got nothing.
type siblings struct {
	mu         sync.Mutex
	partitions int // that topics were let add
	// replicas of the cluster, as of its image before the first of them and what they got
	replicas int
	counted  bool
}

// take lets a topic add partitions, unless the request has then more than one may. A topic that is
// refused leaves the room to the others.
func (s *siblings) take(partitions int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partitions+partitions > mostPartitionsAtOnce {
		return false
	}
	s.partitions += partitions
	return true
}

// roomFor tells why a number of new replicas would be too many for the cluster's nodes; nil if they
// are not, and count from now on.
func (s *siblings) roomFor(c Cluster, more int) *protocol.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	image := c.Image()
	if !s.counted {
		s.replicas, s.counted = replicasIn(image), true
	}
	nodes, limit := homes(image), c.MaxReplicasPerNode()
	if s.replicas+more > limit*max(nodes, 1) {
		return protocol.Errorf(kerr.PolicyViolation,
			"The cluster's %d nodes hold %d replicas of partitions; with %d more they would hold more than %d each, which is the most that their memory is meant for.",
			nodes, s.replicas, more, limit)
	}
	s.replicas += more
	return nil
}

func homes(image *metadata.Image) (n int) {
	for _, node := range image.Nodes {
		if node.AcceptsReplicas() {
			n++
		}
	}
	return n
}

func replicasIn(image *metadata.Image) (n int) {
	for t := range eachTopic(image) {
		for _, p := range t.Partitions {
			n += len(p.Replicas)
		}
	}
	return n
}

// inParts calls do for 0 to n-1, mostAtOnce of them at a time, and waits until all have returned.
func inParts(r actors.Runtime, n int, do func(i int)) {
	for from := 0; from < n; from += mostAtOnce {
		var part []func()
		for i := from; i < min(from+mostAtOnce, n); i++ {
			part = append(part, func() { do(i) })
		}
		actors.RunConcurrently(r, part...)
	}
}

// mentions are partitions that a request has named so far. To ask a leader, or to change something,
// costs more than the four bytes by which a client names the same one again.
type mentions map[mention]bool

type mention struct {
	topic     string
	partition int32
}

// first reports whether a partition is named for the first time.
func (m mentions) first(topic string, partition int32) bool {
	at := mention{topic, partition}
	again := m[at]
	m[at] = true
	return !again
}

// once returns those of a topic's partitions that are named for the first time.
func (m mentions) once(topic string, partitions []int32) (kept []int32) {
	for _, n := range partitions {
		if m.first(topic, n) {
			kept = append(kept, n)
		}
	}
	return kept
}

// times counts how often a list has each key.
func times[T any, K comparable](all []T, key func(T) K) map[K]int {
	n := make(map[K]int, len(all))
	for _, one := range all {
		n[key(one)]++
	}
	return n
}

// distinct returns the elements of a list without those whose key came before, so that what is
// asked for twice is answered once.
func distinct[T any, K comparable](all []T, key func(T) K) []T {
	if len(all) < 2 {
		return all
	}
	seen := make(map[K]bool, len(all))
	kept := all[:0:0]
	for _, one := range all {
		if k := key(one); !seen[k] {
			seen[k] = true
			kept = append(kept, one)
		}
	}
	return kept
}
