package handler

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// damageFirstRecord makes offset 0 of partition 0 unreadable, and returns the topic.
func (s *idleSession) damageFirstRecord() string {
	ref := s.startAppend(0)
	polltest.Until(s.t, "the first record is committed", func() bool { return ref.View().HighWatermark == 1 })
	state, _ := s.store.State(memory.Live, ref.View().Replica)

	// The second batch evicts the first from the tail cache.
	ref.Append(&replica.AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: make([]byte, logreader.TailBytes)}}),
		Epoch:   -1,
		Done:    func(replica.AppendResult) {},
	})
	polltest.Until(s.t, "the second record is committed", func() bool { return ref.View().HighWatermark == 2 })

	s.store.CorruptEntry(state.Replica, state.Last.Index)
	return "wide"
}

// startRestore creates a topic that is being restored, and returns its name.
func (s *idleSession) startRestore() string {
	s.mustSubmit(s.t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "restored", ID: metadata.TopicID{9}, Placement: singleNodePlacement(1, 1), RestoredFrom: "point/topic",
	}})
	return "restored"
}

// A storage error does not end the wait of a fetch, and does not delay its other partitions.
func TestFetchReportsStorageErrorAfterWait(t *testing.T) {
	for name, breakTopic := range map[string]func(*idleSession) string{
		"damaged record": (*idleSession).damageFirstRecord,
		"restore":        (*idleSession).startRestore,
	} {
		t.Run(name, func(t *testing.T) {
			s := newIdleSession(t)
			broken := breakTopic(s)
			newRequest := func(maxWaitMillis int32) *kmsg.FetchRequest {
				r := newSessionFetchRequest(broken, 0, 1)
				r.Topics = append(r.Topics, newSessionFetchRequest("wide", 7, 1).Topics...)
				r.SessionEpoch, r.MinBytes, r.MaxWaitMillis = -1, 1, maxWaitMillis
				return r
			}
			checkError := func(when string, r *kmsg.FetchResponse) {
				t.Helper()
				if got := kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode); got != kerr.KafkaStorageError {
					t.Errorf("%s: got error %v, want KAFKA_STORAGE_ERROR", when, got)
				}
			}

			checkError("after the wait", callHandler[*kmsg.FetchResponse](t, s, s.sessions.fetch, newRequest(1)))

			waiting := startHandler(t, s, s.sessions.fetch, newRequest(math.MaxInt32))
			if isClosed(waiting.Ready()) {
				t.Fatal("the fetch returned without records, want it to wait")
			}

			s.startAppend(7)
			response := awaitResponse[*kmsg.FetchResponse](t, waiting)
			checkError("with records", response)
			topic := response.Topics[len(response.Topics)-1]
			if healthy := topic.Partitions[len(topic.Partitions)-1]; len(healthy.RecordBatches) == 0 {
				t.Errorf("healthy partition: got %+v, want its record", healthy)
			}
		})
	}
}
