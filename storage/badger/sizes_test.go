package badger

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Under appends, truncations and trims, the index stays small. It is exact for uniform entries;
// otherwise its error is at most the sample spacing plus one entry.
func TestSizeIndexAccuracy(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		largest := rapid.SampledFrom([]int64{0, 100, 5000, 200_000}).Draw(t, "largest entry")
		same := rapid.Bool().Draw(t, "all of one size")
		var s sizeIndex
		var sizes []int64
		start, peak := uint64(0), int64(0)

		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			last := start + uint64(len(sizes))
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0: // truncation
				keep := rapid.IntRange(0, len(sizes)).Draw(t, "kept")
				sizes = sizes[:keep]
			case 1: // trim
				trim := rapid.IntRange(0, len(sizes)).Draw(t, "trimmed")
				start, sizes = start+uint64(trim), sizes[trim:]
				s.trim(start)
			case 2: // a snapshot
				start, sizes = last+uint64(rapid.IntRange(0, 5).Draw(t, "ahead")), nil
				s.trim(start)
			}

			for range rapid.IntRange(1, 300).Draw(t, "more") {
				n := largest
				if !same {
					n = rapid.Int64Range(0, largest).Draw(t, "size")
				}
				sizes = append(sizes, n)
				s.add(start+uint64(len(sizes)), n)
			}

			want := int64(0)
			for _, n := range sizes {
				want += n
			}
			peak = max(peak, want)
			off := s.bytesBetween(start, start+uint64(len(sizes))) - want
			tolerance := int64(0)
			if !same {
				tolerance = max(minSampleSpacing, peak/(maxSizeSamples/2)) + largest
			}
			if off < -tolerance-1 || off > tolerance+1 {
				t.Fatalf("estimate is off by %d of %d bytes, want at most %d", off, want, tolerance+1)
			}
			if len(s.samples) > maxSizeSamples {
				t.Fatalf("the index has %d samples, want at most %d", len(s.samples), maxSizeSamples)
			}
		}
	})
}
