package sharepartition

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// A group starts at the first record within the lookback, or at the log end if no record qualifies.
func TestStartOffsetByDuration(t *testing.T) {
	for lookback, first := range map[time.Duration]int64{3 * time.Hour: 0, 90 * time.Minute: 2, time.Minute: 4} {
		d := newTestHost(t)
		d.lookback = lookback
		var records []batch.Record
		for _, age := range []time.Duration{2 * time.Hour, 2 * time.Hour, time.Hour, time.Hour} {
			records = append(records, batch.Record{Timestamp: time.Now().Add(-age).UnixMilli()})
		}
		done := make(chan replica.AppendResult, 1)
		d.append(records, func(a replica.AppendResult) { done <- a })
		if a := <-done; a.Err != nil {
			t.Fatal(a.Err)
		}
		d.join("a")
		d.produce(1)
		if got := d.fetch("a", 100); len(got) == 0 || got[0].First != first {
			t.Errorf("lookback %v: acquired %+v, want first offset %d", lookback, got, first)
		}
	}
}
