package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// After a REQUEST_TIMED_OUT response, the request's memory stays reserved until its appends
// complete.
func TestProduceHoldsMemoryAfterTimeout(t *testing.T) {
	released := 0
	pending := server.NewPending()
	r := kmsg.NewPtrProduceResponse()
	r.Topics = []kmsg.ProduceResponseTopic{
		{
			Partitions: []kmsg.ProduceResponseTopicPartition{
				{ErrorCode: pendingErrorCode}, {ErrorCode: pendingErrorCode},
			},
		},
	}
	p := &produceState{
		call:      &Call{pending: pending},
		response:  r,
		acks:      -1,
		remaining: 2,
		release:   func() { released++ },
	}
	p.expire()
	select {
	case <-pending.Ready():
	default:
		t.Fatal("no response after the timeout")
	}
	for left := 2; left > 0; left-- {
		if released != 0 {
			t.Fatalf("memory was released with %d partitions pending", left)
		}
		p.recordResult(func() { t.Error("response was modified after it was sent") })
	}
	if released != 1 {
		t.Errorf("memory was released %d times, want 1", released)
	}
}

// After a timeout or disconnect, the request's memory stays reserved until its trims complete.
func TestDeleteRecordsHoldsMemoryAfterTimeout(t *testing.T) {
	released := 0
	d := &deleteRecordsState{
		call:      &Call{pending: server.NewPending()},
		response:  kmsg.NewPtrDeleteRecordsResponse(),
		done:      make(chan struct{}),
		remaining: 2,
		release:   func() { released++ },
	}
	d.respondLocked()
	for left := 2; left > 0; left-- {
		if released != 0 {
			t.Fatalf("memory was released with %d trims pending", left)
		}
		d.recordResult(func() { t.Error("response was modified after it was sent") })
	}
	if released != 1 {
		t.Errorf("memory was released %d times, want 1", released)
	}
}
