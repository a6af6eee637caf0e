package sharepartition

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Lock expiry is evaluated at an acknowledgement's arrival time, regardless of mailbox delay.
func TestAckUsesArrivalTime(t *testing.T) {
	d := newTestHost(t)
	clock := &fakeClock{now: d.startTime}
	d.options.Runtime, d.lockMS = clock, 1000
	d.produce(3)
	d.join("a")
	d.join("b")
	d.checkBatches("a fetches", d.fetch("a", 3), acquired(0, 2, 1))
	held, free := make(chan struct{}), make(chan struct{})
	d.Fetch(d.target, &FetchRequest{
		Member:     "a",
		Settings:   d.settings(),
		MaxBytes:   1 << 20,
		MaxRecords: 3,
		Done: func(FetchResult) {
			close(held)
			<-free // blocks the actor, which completes empty fetches inline
		},
	})
	<-held
	sendAck := func(v sharedelivery.AckType, offset int64) <-chan *protocol.Error {
		result := make(chan *protocol.Error, 1)
		d.Acknowledge(d.target, &AckRequest{
			Member: "a", Settings: d.settings(), Done: func(err *protocol.Error) { result <- err },
			Acks: []sharedelivery.AckBatch{{First: offset, Last: offset, Types: []int8{int8(v)}}},
		})
		return result
	}
	clock.advance(999 * time.Millisecond)
	accepted, renewed := sendAck(sharedelivery.Accept, 0), sendAck(sharedelivery.Renew, 1)
	clock.advance(time.Millisecond)
	late := sendAck(sharedelivery.Accept, 2)
	clock.advance(time.Minute)
	close(free)

	for what, result := range map[string]<-chan *protocol.Error{"accepted": accepted, "renewed": renewed} {
		if err := <-result; err != nil {
			t.Errorf("%s in time: %v", what, err)
		}
	}
	if err := <-late; err == nil || err.Kafka != kerr.InvalidRecordState {
		t.Errorf("late accept: got %v, want INVALID_RECORD_STATE", err)
	}
	if got := d.fetch("b", 3); len(got) != 1 || got[0].First != 2 || got[0].Last != 2 {
		t.Errorf("b acquired %v, want only offset 2", got)
	}
}

func TestCloseDeliveryTimesShareTimer(t *testing.T) {
	d := newTestHost(t)
	clock := &fakeClock{now: d.startTime}
	d.options.Runtime = clock
	var records []batch.Record
	for i := range int64(20) {
		due := strconv.AppendInt(nil, clock.Now().UnixMilli()+5+i, 10)
		records = append(records, batch.Record{Headers: []batch.Header{{Key: batch.DeliveryTimeHeader, Value: due}}})
	}
	d.produceEntry(records)
	d.join("a")

	// The first fetch finds the delays. The second returns after the batch that set the timer.
	d.checkBatches("first fetch", d.fetch("a", 100))
	d.checkBatches("second fetch", d.fetch("a", 100))

	clock.mu.Lock()
	defer clock.mu.Unlock()
	if n := len(clock.timers); n == 0 || clock.timers[n-1].after < 25*time.Millisecond {
		t.Errorf("got timers %v, want the last one after all delivery times", clock.timers)
	}
}
