package sharepartition

import (
	"testing"
	"time"
)

// A member that reads one partition after another leaves no actor behind, however long it stays:
// not where it took nothing, and where it took some, only until it has said what became of that.
func TestAPartitionThatNobodyReadsHasNoActor(t *testing.T) {
	d := open(t)
	d.produce(1)
	d.admit("a")
	first := d.at
	d.is("a takes", d.take("a", 1), acquired(0, 0, 1))
	d.MarkUnused(first.Key)
	for range 3 {
		d.at.Partition++
		d.take("a", 1)
		d.MarkUnused(d.at.Key)
	}
	d.at.Partition++
	d.take("a", 1)
	d.left("has records, or is read", 2)
	d.at = first
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("a accepts what it took before: %v", err)
	}
	d.left("is read", 1)
	if err := d.accept("a", 0, 0); err != nil {
		t.Errorf("a says it again: %v", err)
	}
	d.left("is read, still", 1)
}

// left waits until there are so many actors.
func (d *desk) left(what string, want int) {
	d.Helper()
	tick, limit := time.Tick(time.Millisecond), time.After(patience)
	for {
		d.mu.Lock()
		got := len(d.running)
		d.mu.Unlock()
		if got == want {
			return
		}
		select {
		case <-tick:
		case <-limit:
			d.Fatalf("%d actors, want %d: what %s", got, want, what)
		}
	}
}
