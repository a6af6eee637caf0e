package explain

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Rates are per second. A group that consumes faster than the produce rate has a catch-up time.
func TestComputeRates(t *testing.T) {
	at := time.Now()
	newSample := func(after time.Duration, end, read int64) sample {
		committed := kadm.OffsetResponses{"a": {0: {Offset: kadm.Offset{Topic: "a", At: read}}}}
		return sample{
			at.Add(after), nil, kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: end}}, "b": {0: {Topic: "b"}}},
			kadm.FetchOffsetsResponses{"g": {Group: "g", Fetched: committed}},
		}
	}
	m := computeRates(newSample(0, 100, 0), newSample(2*time.Second, 200, 150), 1)
	if len(m.Topics) != 1 || m.Topics[0] != (topicRate{"a", 50, 1, 0}) {
		t.Errorf("%+v", m.Topics)
	}
	if len(m.Groups) != 1 || m.Groups[0] != (groupRate{"g", 50, 75, "2s"}) {
		t.Errorf("%+v", m.Groups)
	}
	trimmed := newSample(time.Second, 100, 0)
	trimmed.starts = kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: 90}}}
	if got := computeRates(newSample(0, 100, 0), trimmed, 1).Groups[0].Lag; got != 10 {
		t.Errorf("lag after deleting records = %d, want 10", got)
	}
}

// Completed share group records do not count as lag, even if an earlier record is outstanding.
func TestEquivalentCommittedOffsets(t *testing.T) {
	ends := kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: 100}}}
	// A lag of 95 includes records produced after the end offset was sampled.
	for lag, want := range map[int64]int64{1: 99, 0: 100, 95: 10, -1: 10} {
		g := kadm.DescribedShareGroupOffsets{
			Offsets: kadm.ShareOffsets{"a": {0: {Topic: "a", StartOffset: 10, Lag: lag}}},
		}
		if got := equivalentCommittedOffsets(g, ends)["a"][0].At; got != want {
			t.Errorf("lag %d: got offset %d, want %d", lag, got, want)
		}
	}
}
