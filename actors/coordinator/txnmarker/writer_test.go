package txnmarker

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type timer struct{ stopped bool }

func (t *timer) Stop() bool { t.stopped = true; return true }

// A slow partition does not delay the response beyond the timeout, and its late result is ignored.
func TestWriteMarkersTimesOutSlowPartition(t *testing.T) {
	image := &metadata.Image{
		Topics: map[string]*metadata.Topic{metadata.ConsumerOffsets: {Name: metadata.ConsumerOffsets}},
	}
	for i := range int32(3) {
		offsets := image.Topics[metadata.ConsumerOffsets]
		offsets.Partitions = append(offsets.Partitions, &metadata.Partition{Topic: offsets.Name, Index: i})
	}
	written := map[int32]func(*protocol.Error){}
	var expire func()
	var running timer
	l := Writer{
		Image:              func() *metadata.Image { return image },
		WriteOffsetsMarker: func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) { written[p] = done },
		After:              func(_ time.Duration, f func()) actors.Timer { expire = f; return &running },
	}
	var results [][]Failure
	write := func(partitions ...int32) {
		all := []Request{{}, {Topics: []Topic{{metadata.ConsumerOffsets, partitions}}}}
		l.WriteMarkers(all, time.Second, func(f []Failure) { results = append(results, f) })
	}
	failed := func(partition int32, err *kerr.Error) func(Failure) bool {
		return func(f Failure) bool { return f.RequestIndex == 1 && f.Partition == partition && f.Code == err.Code }
	}

	write(0, 1, 2, 3)
	written[0](nil)
	if written[2](nil); len(results) != 0 {
		t.Fatal("responded before the timeout")
	}
	expire()
	if len(results) != 1 || len(results[0]) != 2 || !slices.ContainsFunc(results[0], failed(1, kerr.RequestTimedOut)) ||
		!slices.ContainsFunc(results[0], failed(3, kerr.UnknownTopicOrPartition)) {
		t.Fatalf("got %+v, want failures for partitions 1 and 3", results)
	}
	written[1](nil)

	write(0, 1)
	written[0](nil)
	written[1](nil)
	if expire(); len(results) != 2 || results[1] != nil || !running.stopped {
		t.Fatalf("got %+v, timer running = %v; want success and a stopped timer", results, !running.stopped)
	}
	if write(); len(results) != 3 || results[2] != nil {
		t.Fatal("empty request did not succeed")
	}
}

// An early response would allow a retry to overtake the original marker, which could end the next
// transaction.
func TestWriteMarkersSubmitsAllBeforeResponding(t *testing.T) {
	offsets := &metadata.Topic{
		Name:       metadata.ConsumerOffsets,
		Partitions: []*metadata.Partition{{Index: 0}, {Index: 1}},
	}
	image := &metadata.Image{Topics: map[string]*metadata.Topic{offsets.Name: offsets}}
	expire, results := func() {}, 0
	l := Writer{
		Image: func() *metadata.Image { return image },
		WriteOffsetsMarker: func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) {
			if results > 0 {
				t.Errorf("responded before submitting the marker for partition %d", p)
			}
			if expire(); p == 1 {
				done(nil)
			}
		},
		After: func(_ time.Duration, f func()) actors.Timer { expire = f; return &timer{} },
	}
	all := []Request{{Topics: []Topic{{offsets.Name, []int32{0, 1}}}}}
	l.WriteMarkers(all, time.Second, func(f []Failure) { results += len(f) })
	if expire(); results != 1 {
		t.Errorf("got %d failures, want 1", results)
	}
}
