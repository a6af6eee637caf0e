package sharepartition

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// A report counts by when it came, however long it waits for its turn.
func TestALateTurnTakesReportsThatCameInTime(t *testing.T) {
	d := open(t)
	clock := &stopped{is: d.startTime}
	d.options.Runtime, d.lock = clock, 1000
	d.produce(3)
	d.admit("a")
	d.admit("b")
	d.is("a takes", d.take("a", 3), acquired(0, 2, 1))
	held, free := make(chan struct{}), make(chan struct{})
	d.Fetch(d.at, &FetchRequest{Member: "a", Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 3, Done: func(FetchResult) {
		close(held)
		<-free // the actor is held up: it answers by itself that there is nothing
	}})
	<-held
	says := func(v sharedelivery.AckType, offset int64) <-chan *protocol.Error {
		told := make(chan *protocol.Error, 1)
		d.Acknowledge(d.at, &AckRequest{
			Member: "a", Settings: d.settings(), Done: func(err *protocol.Error) { told <- err },
			Acks: []sharedelivery.AckBatch{{First: offset, Last: offset, Types: []int8{int8(v)}}},
		})
		return told
	}
	clock.move(999 * time.Millisecond)
	accepted, renewed := says(sharedelivery.Accept, 0), says(sharedelivery.Renew, 1)
	clock.move(time.Millisecond)
	late := says(sharedelivery.Accept, 2)
	clock.move(time.Minute)
	close(free)

	for what, told := range map[string]<-chan *protocol.Error{"accepted": accepted, "renewed": renewed} {
		if err := <-told; err != nil {
			t.Errorf("%s in time: %v", what, err)
		}
	}
	if err := <-late; err == nil || err.Kafka != kerr.InvalidRecordState {
		t.Errorf("accepted too late: %v", err)
	}
	if got := d.take("b", 3); len(got) != 1 || got[0].First != 2 || got[0].Last != 2 {
		t.Errorf("another member gets %v", got)
	}
}
