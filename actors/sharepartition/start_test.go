package sharepartition

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// A group begins with the first record of so long ago, and with those to come if there is none.
func TestAGroupBeginsSoLongAgo(t *testing.T) {
	for ago, first := range map[time.Duration]int64{3 * time.Hour: 0, 90 * time.Minute: 2, time.Minute: 4} {
		d := open(t)
		d.ago = ago
		var records []batch.Record
		for _, age := range []time.Duration{2 * time.Hour, 2 * time.Hour, time.Hour, time.Hour} {
			records = append(records, batch.Record{Timestamp: time.Now().Add(-age).UnixMilli()})
		}
		done := make(chan replica.AppendResult, 1)
		d.append(records, func(a replica.AppendResult) { done <- a })
		if a := <-done; a.Err != nil {
			t.Fatal(a.Err)
		}
		d.admit("a")
		d.produce(1)
		if got := d.take("a", 100); len(got) == 0 || got[0].First != first {
			t.Errorf("%v ago: it begins with %+v, want %d", ago, got, first)
		}
	}
}
