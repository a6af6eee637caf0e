package handler

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// A partition is failing if server errors repeat at the same offset: the fetch offset for reads,
// and the high watermark for writes. An error rate would not do. It is high for a saturated
// partition that makes progress, and low for one consumer that is stuck among many.
const (
	minFailures    = 3
	minFailingTime = 10 * time.Second

	// A streak ends after this time without an error. Consumers retry within seconds, but a
	// producer waits for its request timeout, which is typically 30 s.
	maxFetchFailureGap   = 15 * time.Second
	maxProduceFailureGap = 45 * time.Second

	// minProduceTimeout is the shortest timeout whose expiry is not the client's own mistake.
	minProduceTimeout = time.Second
)

// isUnexplainedServerError reports whether a valid request failed with err for a reason that is
// neither a limit nor reported by the component that caused it.
func isUnexplainedServerError(err error) bool {
	for _, explained := range []error{logreader.ErrRemote, replica.ErrDiskFull, partition.ErrTooManyProducers} {
		if errors.Is(err, explained) {
			return false
		}
	}

	code := protocol.Code(err)
	return code == kerr.UnknownServerError.Code || code == kerr.KafkaStorageError.Code ||
		code == kerr.RequestTimedOut.Code
}

// failureKey identifies the fetches or the produce requests of a partition.
type failureKey struct {
	raftGroup storage.RaftGroupID
	api       kmsg.Key
}

func (k failureKey) compare(other failureKey) int {
	return cmp.Or(cmp.Compare(k.raftGroup, other.raftGroup), cmp.Compare(k.api, other.api))
}

func (k failureKey) maxGap() time.Duration {
	if k.api == kmsg.Produce {
		return maxProduceFailureGap
	}
	return maxFetchFailureGap
}

// failureStreak is a series of server errors at one offset.
type failureStreak struct {
	offset      int64
	count       int
	first, last time.Time
	cause       error // the latest
}

func (s *failureStreak) isPersistent() bool {
	return s.count >= minFailures && s.last.Sub(s.first) >= minFailingTime
}

// failureTracker finds the partitions with persistent server errors. It holds at most two streaks
// per local replica, and successful requests never touch it. The zero value is ready to use.
type failureTracker struct {
	mu      sync.Mutex
	streaks map[failureKey]*failureStreak
}

// record adds the failure of a request at an offset, unless it is not an unexplained server error.
func (t *failureTracker) record(now time.Time, key failureKey, offset int64, err error) {
	if !isUnexplainedServerError(err) {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	streak := t.streaks[key]
	hasEnded := streak == nil || now.Sub(streak.last) > key.maxGap()
	switch {
	case hasEnded, key.api == kmsg.Produce && offset != streak.offset:
		streak = &failureStreak{offset: offset, first: now}
	case offset != streak.offset:
		return // Consumers that are stuck at different offsets must not reset each other's streak.
	}

	streak.count++
	streak.last = now
	streak.cause = err
	if t.streaks == nil {
		t.streaks = make(map[failureKey]*failureStreak)
	}
	t.streaks[key] = streak
}

// poll returns the persistent streaks. It first deletes those that have timed out or for which
// isResolved returns true.
func (t *failureTracker) poll(
	now time.Time, isResolved func(key failureKey, offset int64) bool,
) []clusterhealth.Condition {
	t.mu.Lock()
	defer t.mu.Unlock()

	var failing []clusterhealth.Condition
	for _, key := range slices.SortedFunc(maps.Keys(t.streaks), failureKey.compare) {
		switch streak := t.streaks[key]; {
		case now.Sub(streak.last) > key.maxGap(), isResolved(key, streak.offset):
			delete(t.streaks, key)
		case streak.isPersistent():
			failing = append(failing, clusterhealth.Condition{
				RaftGroup: key.raftGroup,
				Kind:      clusterhealth.PartitionErrors,
				Detail:    fmt.Sprintf("%s requests fail at offset %d: %v", key.api.Name(), streak.offset, streak.cause),
			})
		}
	}
	return failing
}

// PollFailingPartitions returns the partitions whose requests persistently fail with server errors.
// It discards the errors of the partitions in explained, so that they do not outlast their cause.
// The caller must call it periodically.
func (t *Table) PollFailingPartitions(explained map[storage.RaftGroupID]bool) []clusterhealth.Condition {
	return t.failures.poll(t.cluster.Runtime().Now(), func(key failureKey, offset int64) bool {
		ref := t.cluster.Replica(key.raftGroup)
		if ref == nil || explained[key.raftGroup] {
			return true
		}

		view := ref.View()
		if key.api == kmsg.Produce {
			return view.Role != replica.Leader || view.HighWatermark != offset
		}
		return offset < view.LogStart
	})
}

// recordFailure tracks a failed request of a local replica. See failureTracker.
func (c *Call) recordFailure(api kmsg.Key, raftGroup storage.RaftGroupID, offset int64, err error) {
	if c.failures != nil {
		c.failures.record(c.Cluster.Runtime().Now(), failureKey{raftGroup: raftGroup, api: api}, offset, err)
	}
}

// recordProduceTimeout tracks the timeout of an append to a partition of t.
func (c *Call) recordProduceTimeout(t *kmsg.ProduceResponseTopic, index int32, err error) {
	if c.failures == nil {
		return
	}
	request := c.Body.(*kmsg.ProduceRequest)
	if time.Duration(request.TimeoutMillis)*time.Millisecond < minProduceTimeout {
		return
	}

	topic, unknown := c.uncheckedTopic(t.Topic, t.TopicID, request.Version >= 13)
	if unknown != nil {
		return
	}
	l, notLeader := lookupLeaderReplica(c.Cluster, topic, index, -1)
	if notLeader != nil {
		return
	}

	// Status already reports missing followers, and the fault is then not on this node.
	if len(l.view.InSync) >= l.partition.ExpectedISR() {
		c.recordFailure(kmsg.Produce, l.partition.RaftGroup, l.view.HighWatermark, err)
	}
}
