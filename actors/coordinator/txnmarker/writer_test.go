package txnmarker

import (
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// testWriter writes to three partitions of __consumer_offsets, whose markers finish when the test
// calls their function in commit.
type testWriter struct {
	Writer
	commit    map[int32]func(*protocol.Error)
	deposed   atomic.Bool
	responses chan []Failure
}

func newTestWriter() *testWriter {
	offsets := &metadata.Topic{
		Name:       metadata.ConsumerOffsets,
		Partitions: []*metadata.Partition{{Index: 0}, {Index: 1}, {Index: 2}},
	}
	image := &metadata.Image{Topics: map[string]*metadata.Topic{offsets.Name: offsets}}

	w := &testWriter{commit: map[int32]func(*protocol.Error){}, responses: make(chan []Failure, 2)}
	w.Writer = Writer{
		Image:              func() *metadata.Image { return image },
		HasOtherLeader:     func(storage.RaftGroupID) bool { return w.deposed.Load() },
		WriteOffsetsMarker: func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) { w.commit[p] = done },
		After:              actors.Goroutines{}.After,
	}
	return w
}

func (w *testWriter) respond(failures []Failure) { w.responses <- failures }

// expect checks the time until the response, its error codes by partition, and that it is the only
// response.
func (w *testWriter) expect(t *testing.T, wait time.Duration, want map[int32]int16) {
	t.Helper()
	start := time.Now()
	got := map[int32]int16{}
	for _, f := range <-w.responses {
		got[f.Partition] = f.Code
	}

	if elapsed := time.Since(start); elapsed != wait {
		t.Errorf("responded after %v, want %v", elapsed, wait)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got error codes %v, want %v", got, want)
	}

	for _, done := range w.commit {
		done(nil)
	}
	select {
	case second := <-w.responses:
		t.Errorf("got a second response: %v", second)
	case <-time.After(2 * MaxWait):
	}
}

func requestsFor(partitions ...int32) []Request {
	return []Request{{Topics: []Topic{{Name: metadata.ConsumerOffsets, Partitions: partitions}}}}
}

func TestWriteMarkersWaitsForSlowPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()

		w.WriteMarkers(requestsFor(0, 1, 3), w.respond)
		w.commit[0](nil)
		time.AfterFunc(MaxWait/2, func() { w.commit[1](nil) })

		w.expect(t, MaxWait/2, map[int32]int16{3: kerr.UnknownTopicOrPartition.Code})
	})
}

func TestWriteMarkersWithoutPartitionsSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()

		w.WriteMarkers(requestsFor(), w.respond)

		w.expect(t, 0, nil)
	})
}

func TestCoordinatorMarkersTimeOutAtStuckLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()

		w.WriteCoordinatorMarkers(requestsFor(0), w.respond)

		w.expect(t, MaxWait, map[int32]int16{0: kerr.RequestTimedOut.Code})
	})
}

func TestCoordinatorMarkersDoNotWaitForDeposedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()

		w.WriteCoordinatorMarkers(requestsFor(0), w.respond)
		time.AfterFunc(2500*time.Millisecond, func() { w.deposed.Store(true) })

		w.expect(t, 3*time.Second, map[int32]int16{0: kerr.RequestTimedOut.Code})
	})
}

func TestCoordinatorMarkersDoNotWaitForStragglers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()

		w.WriteCoordinatorMarkers(requestsFor(0, 1, 2), w.respond)
		w.commit[0](nil)
		w.commit[2](notLeaderError(metadata.ConsumerOffsets, 2))

		w.expect(t, stragglerWait, map[int32]int16{1: kerr.RequestTimedOut.Code, 2: kerr.NotLeaderForPartition.Code})
	})
}

// An early response would allow a retry to overtake the original marker, which could end the next
// transaction.
func TestCoordinatorMarkersAreSubmittedBeforeResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestWriter()
		w.WriteOffsetsMarker = func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) {
			time.Sleep(2 * MaxWait) //nolint:forbidigo // advances the synctest clock
			if len(w.responses) > 0 {
				t.Errorf("responded before submitting the marker for partition %d", p)
			}
			if p == 0 {
				done(nil)
			}
		}

		w.WriteCoordinatorMarkers(requestsFor(0, 1), w.respond)

		w.expect(t, stragglerWait, map[int32]int16{1: kerr.RequestTimedOut.Code})
	})
}
