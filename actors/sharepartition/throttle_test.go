package sharepartition

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

func TestThrottleAppliesAcrossLogBatches(t *testing.T) {
	d := newTestHost(t)
	for range 4 {
		d.produce(2)
	}
	d.join("a")
	for i, last := range []int64{7, 7, 7, 3, 0} {
		if got := d.fetch("a", 100); len(got) == 0 || got[0].First != 0 || got[len(got)-1].Last != last {
			t.Fatalf("attempt %d acquired %+v, want offsets 0 to %d", i+1, got, last)
		}
		if err := d.ackRange("a", sharedelivery.Release, 0, last); err != nil {
			t.Fatal(err)
		}
	}
}
