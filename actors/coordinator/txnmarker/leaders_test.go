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

// One partition that takes long does not hold back the answer about the others, and what becomes of
// it then is told to nobody.
func TestASlowPartitionHoldsBackNoOther(t *testing.T) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{metadata.ConsumerOffsets: {Name: metadata.ConsumerOffsets}}}
	for i := range int32(3) {
		offsets := image.Topics[metadata.ConsumerOffsets]
		offsets.Partitions = append(offsets.Partitions, &metadata.Partition{Topic: offsets.Name, Index: i})
	}
	written := map[int32]func(*protocol.Error){}
	var expire func()
	var running timer
	l := Leaders{
		Image:   func() *metadata.Image { return image },
		Offsets: func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) { written[p] = done },
		After:   func(_ time.Duration, f func()) actors.Timer { expire = f; return &running },
	}
	var told [][]Failure
	ask := func(partitions ...int32) {
		all := []Ending{{}, {Topics: []Topic{{metadata.ConsumerOffsets, partitions}}}}
		l.End(all, time.Second, func(f []Failure) { told = append(told, f) })
	}
	failed := func(partition int32, err *kerr.Error) func(Failure) bool {
		return func(f Failure) bool { return f.Ending == 1 && f.Partition == partition && f.Code == err.Code }
	}

	ask(0, 1, 2, 3)
	written[0](nil)
	if written[2](nil); len(told) != 0 {
		t.Fatal("it is answered before the time is up")
	}
	expire()
	if len(told) != 1 || len(told[0]) != 2 || !slices.ContainsFunc(told[0], failed(1, kerr.RequestTimedOut)) || !slices.ContainsFunc(told[0], failed(3, kerr.UnknownTopicOrPartition)) {
		t.Fatalf("told %+v", told)
	}
	written[1](nil)

	ask(0, 1)
	written[0](nil)
	written[1](nil)
	if expire(); len(told) != 2 || told[1] != nil || !running.stopped {
		t.Fatalf("told %+v; the time runs on: %v", told, !running.stopped)
	}
	if ask(); len(told) != 3 || told[2] != nil {
		t.Fatal("nothing asked for is not answered")
	}
}

// Who asks is told nothing before all markers were handed over, however long that takes: it would
// ask again, and the first marker come after the second, in the next transaction.
func TestNothingIsToldBeforeAllIsHandedOver(t *testing.T) {
	offsets := &metadata.Topic{Name: metadata.ConsumerOffsets, Partitions: []*metadata.Partition{{Index: 0}, {Index: 1}}}
	image := &metadata.Image{Topics: map[string]*metadata.Topic{offsets.Name: offsets}}
	expire, told := func() {}, 0
	l := Leaders{
		Image: func() *metadata.Image { return image },
		Offsets: func(p int32, _ batch.Marker, _ int8, done func(*protocol.Error)) {
			if told > 0 {
				t.Errorf("it is answered before partition %d has its marker", p)
			}
			if expire(); p == 1 {
				done(nil)
			}
		},
		After: func(_ time.Duration, f func()) actors.Timer { expire = f; return &timer{} },
	}
	all := []Ending{{Topics: []Topic{{offsets.Name, []int32{0, 1}}}}}
	l.End(all, time.Second, func(f []Failure) { told += len(f) })
	if expire(); told != 1 {
		t.Errorf("%d markers failed, want that of partition 0", told)
	}
}
