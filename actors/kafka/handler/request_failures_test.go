package handler

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestFailureTrackerReportsOnlyPersistentServerErrors(t *testing.T) {
	stuck := func(int) int64 { return 7 }
	advancing := func(i int) int64 { return int64(i) }
	alternating := func(i int) int64 { return int64(i % 2) }
	for name, test := range map[string]struct {
		api      kmsg.Key
		err      error
		offset   func(i int) int64
		count    int
		interval time.Duration
		want     int
	}{
		"stuck consumer":      {kmsg.Fetch, kerr.KafkaStorageError, stuck, 12, time.Second, 1},
		"two stuck consumers": {kmsg.Fetch, kerr.KafkaStorageError, alternating, 12, time.Second, 1},
		"error without code":  {kmsg.Fetch, errors.New("unknown"), stuck, 12, time.Second, 1},
		"stuck producer":      {kmsg.Produce, errReplicationTimeout, stuck, 3, 30 * time.Second, 1},
		"brief burst":         {kmsg.Fetch, kerr.KafkaStorageError, stuck, 500, 10 * time.Millisecond, 0},
		"rare errors":         {kmsg.Fetch, kerr.KafkaStorageError, stuck, 12, time.Minute, 0},
		"successful retries":  {kmsg.Fetch, kerr.KafkaStorageError, advancing, 60, time.Second, 0},
		"saturation":          {kmsg.Produce, errReplicationTimeout, advancing, 60, time.Second, 0},
		"client mistake":      {kmsg.Fetch, kerr.OffsetOutOfRange, stuck, 60, time.Second, 0},
		"producer limit":      {kmsg.Produce, partition.ErrTooManyProducers, stuck, 60, time.Second, 0},
		"full disk":           {kmsg.Produce, replica.ErrDiskFull, stuck, 60, time.Second, 0},
		"object store":        {kmsg.Fetch, fmt.Errorf("%w: denied", logreader.ErrRemote), stuck, 60, time.Second, 0},
	} {
		var tracker failureTracker
		now, key := time.Unix(0, 0), failureKey{raftGroup: 256, api: test.api}
		unresolved := func(failureKey, int64) bool { return false }
		for i := range test.count {
			now = now.Add(test.interval)
			tracker.record(now, key, test.offset(i), test.err)
		}

		if got := tracker.poll(now, unresolved); len(got) != test.want {
			t.Errorf("%s: got %v, want %d failing partitions", name, got, test.want)
		}
		if got := tracker.poll(now.Add(time.Minute), unresolved); len(got) != 0 || len(tracker.streaks) != 0 {
			t.Errorf("%s: got %v and %d streaks after the errors ended", name, got, len(tracker.streaks))
		}
	}
}

func TestProduceTimeoutsAreReportedUntilPartitionAdvances(t *testing.T) {
	s := newIdleSession(t)
	table := &Table{cluster: s}
	raftGroup := s.Image().Partition("wide", 0).RaftGroup
	timeOut := func(timeoutMillis int32) {
		request := &server.Request{Body: &kmsg.ProduceRequest{TimeoutMillis: timeoutMillis}}
		call := &Call{Request: request, Cluster: s, failures: &table.failures}
		for range minFailures {
			call.recordProduceTimeout(&kmsg.ProduceResponseTopic{Topic: "wide"}, 0, errReplicationTimeout)
		}
		for _, streak := range table.failures.streaks {
			streak.first = streak.first.Add(-minFailingTime)
			streak.last = streak.last.Add(time.Hour) // so that it cannot time out on a busy machine
		}
	}
	expect := func(when string, explained map[storage.RaftGroupID]bool, want int) {
		t.Helper()
		if got := table.PollFailingPartitions(explained); len(got) != want {
			t.Fatalf("%s: got %v, want %d failing partitions", when, got, want)
		}
	}

	timeOut(1)
	expect("after timeouts that the client provoked", nil, 0)

	timeOut(30_000)
	expect("with a known cause", map[storage.RaftGroupID]bool{raftGroup: true}, 0)
	expect("after the known cause has ended", nil, 0)

	timeOut(30_000)
	expect("without a known cause", nil, 1)

	ref := s.startAppend(0)
	polltest.Until(t, "the append is committed", func() bool { return ref.View().HighWatermark > 0 })
	expect("after an append", nil, 0)
}
