package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// TestAProduceThatIsGivenUpIsHeldUntilItsRecordsAreOut: its client has REQUEST_TIMED_OUT, and the
// records still wait for the disk.
func TestAProduceThatIsGivenUpIsHeldUntilItsRecordsAreOut(t *testing.T) {
	dropped := 0
	pending := server.NewPending()
	r := kmsg.NewPtrProduceResponse()
	r.Topics = []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: pendingErrorCode}, {ErrorCode: pendingErrorCode}}}}
	p := &produceState{call: &Call{pending: pending}, response: r, acks: -1, remaining: 2, release: func() { dropped++ }}
	p.expire()
	select {
	case <-pending.Ready():
	default:
		t.Fatal("it is not answered when its time is up")
	}
	for left := 2; left > 0; left-- {
		if dropped != 0 {
			t.Fatalf("it is given back while %d partitions have no outcome", left)
		}
		p.recordResult(func() { t.Error("an answer that is given is changed") })
	}
	if dropped != 1 {
		t.Errorf("it is given back %d times", dropped)
	}
}

// TestADeleteThatIsGivenUpIsHeldUntilItsTrimsAreOut: its client has its answer, or has gone, and
// the trims still wait for the disk.
func TestADeleteThatIsGivenUpIsHeldUntilItsTrimsAreOut(t *testing.T) {
	dropped := 0
	d := &deleteRecordsState{call: &Call{pending: server.NewPending()}, response: kmsg.NewPtrDeleteRecordsResponse(), done: make(chan struct{}), remaining: 2, release: func() { dropped++ }}
	d.respondLocked()
	for left := 2; left > 0; left-- {
		if dropped != 0 {
			t.Fatalf("it is given back while %d trims have no outcome", left)
		}
		d.recordResult(func() { t.Error("an answer that is given is changed") })
	}
	if dropped != 1 {
		t.Errorf("it is given back %d times", dropped)
	}
}
