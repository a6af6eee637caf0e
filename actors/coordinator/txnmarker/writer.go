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

const (
	// MaxWait is the time after which unfinished markers are reported as failures.
	MaxWait = 20 * time.Second
	// stragglerWait is the time for which the result of one marker waits for the others of a
	// coordinator's request. It must be shorter than a backup's wait for markers.
	stragglerWait = 250 * time.Millisecond
	// leaderCheckInterval limits the wait for a replica that hangs and has been replaced as leader.
	leaderCheckInterval = time.Second
)

// Writer writes markers to the partitions that this node leads.
type Writer struct {
	Image   func() *metadata.Image
	Replica func(storage.RaftGroupID) *replica.Ref
	// HasOtherLeader reports whether another node has announced that it leads a Raft group.
	HasOtherLeader func(storage.RaftGroupID) bool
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

// WriteMarkers writes the requested markers and calls done once with the failures. It waits until
// all markers finish, a partition has another leader, or MaxWait has passed. Unfinished markers
// report REQUEST_TIMED_OUT but continue to replicate, and a retry waits for the same markers.
// WriteMarkers does not block, and done must not block.
func (wr Writer) WriteMarkers(requests []Request, done func([]Failure)) {
	wr.write(requests, &resultCollector{writer: wr, done: done})
}

// WriteCoordinatorMarkers is like WriteMarkers, but does not let a stuck partition withhold the
// results of the other partitions. The caller must retry the unfinished markers.
func (wr Writer) WriteCoordinatorMarkers(requests []Request, done func([]Failure)) {
	wr.write(requests, &resultCollector{writer: wr, done: done, skipsStragglers: true})
}

func (wr Writer) write(requests []Request, results *resultCollector) {
	results.pending = make(map[markerKey]bool)
	for i, request := range requests {
		for _, t := range request.Topics {
			for _, n := range t.Partitions {
				results.pending[markerKey{request: i, topic: t.Name, partition: n}] = true
			}
		}
	}
	if len(results.pending) == 0 {
		results.done(nil)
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

	results.startWaiting()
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
	writer          Writer
	done            func([]Failure)
	skipsStragglers bool

	mu             sync.Mutex
	pending        map[markerKey]bool // nil after completion
	failed         []Failure
	hasResults     bool
	waited         time.Duration
	checkTimer     actors.Timer // nil until all markers are submitted
	stragglerTimer actors.Timer
}

// startWaiting is called after all markers are submitted. No result may be reported earlier: a
// retry could overtake the original marker, which in transaction version 1 would then end the next
// transaction.
func (c *resultCollector) startWaiting() {
	c.mu.Lock()
	c.checkTimer = c.writer.After(leaderCheckInterval, c.checkLeaders)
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
	c.hasResults = true
	if err != nil {
		c.addFailureLocked(key, err)
	}
	c.unlockAndMaybeFinish()
}

// unlockAndMaybeFinish releases c.mu and calls done if all markers are submitted and finished.
func (c *resultCollector) unlockAndMaybeFinish() {
	submitted := c.checkTimer != nil
	finished := submitted && len(c.pending) == 0
	hasStragglers := submitted && !finished && c.hasResults
	if hasStragglers && c.skipsStragglers && c.stragglerTimer == nil {
		c.stragglerTimer = c.writer.After(stragglerWait, c.finish)
	}
	c.mu.Unlock()

	if finished {
		c.finish()
	}
}

// checkLeaders continues the wait unless a retry could do better. A retry at the same leader would
// only wait for the same commit, so a slow commit is no reason to respond.
func (c *resultCollector) checkLeaders() {
	c.mu.Lock()
	c.waited += leaderCheckInterval
	unfinished := slices.Collect(maps.Keys(c.pending))
	expired := c.waited >= MaxWait
	if len(unfinished) > 0 {
		c.checkTimer = c.writer.After(leaderCheckInterval, c.checkLeaders)
	}
	c.mu.Unlock()

	if expired || slices.ContainsFunc(unfinished, c.writer.hasMoved) {
		c.finish()
	}
}

// hasMoved reports whether a marker's partition was deleted or has another leader.
func (wr Writer) hasMoved(key markerKey) bool {
	p := wr.Image().Partition(key.topic, key.partition)
	return p == nil || wr.HasOtherLeader(p.RaftGroup)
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

// finish calls done, unless it has been called. It reports the unfinished markers as failures.
func (c *resultCollector) finish() {
	c.mu.Lock()
	late := c.pending
	c.pending = nil
	for _, key := range slices.SortedFunc(maps.Keys(late), markerKey.compare) {
		c.addFailureLocked(key, errMarkerTimeout)
	}

	c.checkTimer.Stop()
	if c.stragglerTimer != nil {
		c.stragglerTimer.Stop()
	}
	c.mu.Unlock()

	if late != nil {
		c.done(c.failed)
	}
}
