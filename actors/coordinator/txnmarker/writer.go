package txnmarker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Writer writes markers to the partitions that this node leads.
type Writer struct {
	Image   func() *metadata.Image
	Replica func(storage.RaftGroupID) *replica.Ref
	// WriteOffsetsMarker writes a marker to __consumer_offsets through the group coordinator, which
	// must observe it.
	WriteOffsetsMarker func(partition int32, m batch.Marker, version int8, done func(*protocol.Error))
	After              func(time.Duration, func()) actors.Timer
}

// markerKey identifies one marker in a list of requests.
type markerKey struct {
	request   int
	topic     string
	partition int32
}

func (k markerKey) compare(q markerKey) int {
	return cmp.Or(cmp.Compare(k.request, q.request), cmp.Compare(k.topic, q.topic),
		cmp.Compare(k.partition, q.partition))
}

// WriteMarkers writes the requested markers and calls done once with the failures, when all markers
// finish or timeout expires. Unfinished markers report REQUEST_TIMED_OUT but continue to replicate,
// and a retry waits for the same markers. WriteMarkers does not block, and done must not block.
func (wr Writer) WriteMarkers(requests []Request, timeout time.Duration, done func([]Failure)) {
	results := &resultCollector{pending: make(map[markerKey]bool), done: done}
	for i, request := range requests {
		for _, t := range request.Topics {
			for _, n := range t.Partitions {
				results.pending[markerKey{request: i, topic: t.Name, partition: n}] = true
			}
		}
	}
	if len(results.pending) == 0 {
		done(nil)
		return
	}

	for i, request := range requests {
		for _, t := range request.Topics {
			for _, n := range t.Partitions {
				key := markerKey{request: i, topic: t.Name, partition: n}
				wr.writeMarker(request, t.Name, n, func(err *protocol.Error) { results.recordResult(key, err) })
			}
		}
	}

	results.startTimeout(wr.After, timeout)
}

// writeMarker writes one marker to partition n of topic.
func (wr Writer) writeMarker(request Request, topic string, n int32, done func(*protocol.Error)) {
	image := wr.Image()
	p := image.Partition(topic, n)
	if p == nil {
		done(protocol.Errorf(kerr.UnknownTopicOrPartition, "partition %d of topic %q does not exist", n, topic))
		return
	}

	if topic == metadata.ConsumerOffsets {
		wr.WriteOffsetsMarker(n, request.Marker, request.Version, done)
		return
	}

	ref := wr.Replica(p.RaftGroup)
	if ref == nil {
		done(notLeaderError(topic, n))
		return
	}
	view := ref.View()
	if view.Role != replica.Leader {
		done(notLeaderError(topic, n))
		return
	}

	// A topic created for an import must remain empty until its session begins. An attached topic
	// must first complete its local transactions. Afterwards, the partition decides.
	t := image.Topics[topic]
	readOnly := image.CheckOperation(t, metadata.OpBrokerWrite) != nil
	if readOnly && t.Cutover == nil && view.Import.Session == 0 {
		done(partition.ErrReadOnlyMarker)
		return
	}

	ref.Send(&replica.EndTransaction{Marker: request.Marker, Version: request.Version, Epoch: view.Epoch, Done: done})
}

func notLeaderError(topic string, n int32) *protocol.Error {
	return protocol.Errorf(kerr.NotLeaderForPartition, "this node is not the leader of %s-%d", topic, n)
}

// resultCollector gathers marker results. It is safe for concurrent use.
type resultCollector struct {
	mu      sync.Mutex
	pending map[markerKey]bool // nil after completion
	failed  []Failure
	done    func([]Failure)
	timer   actors.Timer // nil until all markers are submitted
}

// startTimeout starts the timer after all markers are submitted. No result may be reported earlier:
// a retry could overtake the original marker, which in transaction version 1 would then end the
// next transaction.
func (c *resultCollector) startTimeout(after func(time.Duration, func()) actors.Timer, timeout time.Duration) {
	c.mu.Lock()
	c.timer = after(timeout, c.expire)
	c.unlockAndMaybeFinish()
}

func (c *resultCollector) recordResult(key markerKey, err *protocol.Error) {
	c.mu.Lock()

	// A marker is no longer pending if it timed out, or if the request names its partition twice.
	if !c.pending[key] {
		c.mu.Unlock()
		return
	}

	delete(c.pending, key)
	if err != nil {
		c.addFailureLocked(key, err)
	}
	c.unlockAndMaybeFinish()
}

// unlockAndMaybeFinish releases c.mu and calls done if all markers are submitted and finished.
func (c *resultCollector) unlockAndMaybeFinish() {
	last := c.timer != nil && c.pending != nil && len(c.pending) == 0
	if last {
		c.pending = nil
		c.timer.Stop()
	}
	c.mu.Unlock()

	if last {
		c.done(c.failed)
	}
}

func (c *resultCollector) addFailureLocked(key markerKey, err *protocol.Error) {
	c.failed = append(c.failed, Failure{
		RequestIndex: key.request,
		Topic:        key.topic,
		Partition:    key.partition,
		Code:         err.Kafka.Code,
		Message:      err.Error(),
	})
}

var errMarkerTimeout = protocol.Errorf(kerr.RequestTimedOut,
	"timed out waiting for the transaction marker to commit: a majority of replicas must be available")

func (c *resultCollector) expire() {
	c.mu.Lock()
	late := c.pending
	c.pending = nil
	for _, key := range slices.SortedFunc(maps.Keys(late), markerKey.compare) {
		c.addFailureLocked(key, errMarkerTimeout)
	}
	c.mu.Unlock()

	if late != nil {
		c.done(c.failed)
	}
}
