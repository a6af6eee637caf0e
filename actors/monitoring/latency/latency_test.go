package latency

import (
	"encoding/json"
	"math"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func TestBucketBounds(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		v := uint64(rapid.Int64Range(0, math.MaxInt64).Draw(t, "value")) >> rapid.IntRange(0, 62).Draw(t, "shift")
		b := bucketIndex(v)
		if b < 0 || b >= numBuckets {
			t.Fatalf("value %d is in bucket %d of %d", v, b, numBuckets)
		}
		if hi := uint64(bucketUpperBound(b)); hi < v || hi-v > v/subBuckets {
			t.Fatalf("value %d has unexpected bucket upper bound %d", v, hi)
		}
		if b > 0 && uint64(bucketUpperBound(b-1)) >= v {
			t.Fatalf("value %d belongs in the previous bucket, with upper bound %d", v, bucketUpperBound(b-1))
		}
	})
}

func TestLargestValue(t *testing.T) {
	if b := bucketIndex(math.MaxInt64); b != numBuckets-1 || bucketUpperBound(b) != math.MaxInt64 {
		t.Fatalf("the largest value is in bucket %d of %d, up to %d", b, numBuckets, bucketUpperBound(b))
	}
}

func TestQuantileAccuracy(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Int64Range(0, 1<<40), 1, 200).Draw(t, "values")
		q := rapid.Float64Range(0, 1).Draw(t, "q")
		var h Histogram
		for _, v := range values {
			h.Record(v)
		}
		slices.Sort(values)
		want := values[max(int(math.Ceil(q*float64(len(values)))), 1)-1]
		if got := h.Read().Quantile(q); got < want || got-want > want/subBuckets {
			t.Fatalf("quantile %g of %v is %d, want %d or a sixteenth more", q, values, got, want)
		}
	})
}

func TestCountsSince(t *testing.T) {
	var h Histogram
	h.Record(5)
	h.Record(1000)
	before := h.Read()
	h.Record(1000)
	h.Record(7)
	d := h.Read().Since(before)
	if d.Count != 2 || d.Sum != 1007 {
		t.Fatalf("Since = %+v, want count 2 and sum 1007", d)
	}
	if d.Quantile(0.5) != 7 || d.Quantile(1) < 1000 {
		t.Fatalf("median = %d, maximum = %d; want 7 and at least 1000", d.Quantile(0.5), d.Quantile(1))
	}
}

func TestSnapshotPlus(t *testing.T) {
	var a, b Recorder
	a.Sync.Record(3)
	b.Sync.Record(900)
	b.Queue.Record(1)
	sum := a.Read().Plus(b.Read())
	if c := sum["sync"]; c.Count != 2 || c.Sum != 903 || c.Quantile(0) != 3 {
		t.Fatalf("sync: %+v", c)
	}
	if c := sum["queue"]; c.Count != 1 {
		t.Fatalf("queue: %+v", c)
	}
}

func TestSnapshotJSONRoundTrip(t *testing.T) {
	var c Recorder
	c.Apply.Record(123_456)
	text, err := json.Marshal(c.Read())
	if err != nil {
		t.Fatal(err)
	}
	var back Snapshot
	if err := json.Unmarshal(text, &back); err != nil {
		t.Fatal(err)
	}
	if got, want := back["apply"], c.Apply.Read(); got.Count != 1 || !slices.Equal(got.Buckets, want.Buckets) ||
		got.Sum != want.Sum {
		t.Fatalf("round trip of %+v returned %+v", want, got)
	}
}

func TestNegativeAndNil(t *testing.T) {
	var h Histogram
	h.Record(-5) // possible when timestamps come from different goroutines
	if c := h.Read(); c.Count != 1 || c.Sum != 0 || c.Quantile(1) != 0 {
		t.Fatalf("got %+v after a negative value, want one sample of 0", c)
	}
	var none *Histogram
	none.Record(1)
	var clock *Recorder
	if none.Read().Count != 0 || len(clock.Read()) != 0 {
		t.Fatal("nil receiver returned samples")
	}
	if (Counts{}).Quantile(0.5) != 0 {
		t.Fatal("empty Counts has a nonzero quantile")
	}
}

func TestHistogramConcurrentRecord(t *testing.T) {
	var h Histogram
	var all sync.WaitGroup
	for g := range 8 {
		all.Go(func() {
			for i := range 1000 {
				h.Record(int64(g * i))
			}
		})
	}
	all.Wait()
	if c := h.Read(); c.Count != 8000 || c.Sum != 28*999*500 {
		t.Fatalf("count %d, sum %d", c.Count, c.Sum)
	}
}

func BenchmarkRecord(b *testing.B) {
	var h Histogram
	b.RunParallel(func(p *testing.PB) {
		for i := int64(0); p.Next(); i++ {
			h.Record(i << 8)
		}
	})
}

func BenchmarkNow(b *testing.B) {
	for b.Loop() {
		Now()
	}
}
