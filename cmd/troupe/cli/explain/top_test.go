package explain

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// What is written and read between two samples is told a second; a group that reads faster than is
// written will be there.
func TestMovement(t *testing.T) {
	at := time.Now()
	take := func(after time.Duration, end, read int64) sample {
		committed := kadm.OffsetResponses{"a": {0: {Offset: kadm.Offset{Topic: "a", At: read}}}}
		return sample{at.Add(after), kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: end}}, "b": {0: {Topic: "b"}}}, kadm.FetchOffsetsResponses{"g": {Group: "g", Fetched: committed}}}
	}
	m := movement(take(0, 100, 0), take(2*time.Second, 200, 150), 1)
	if len(m.Topics) != 1 || m.Topics[0] != (topicPace{"a", 50, 1, 0}) {
		t.Errorf("%+v", m.Topics)
	}
	if len(m.Groups) != 1 || m.Groups[0] != (groupPace{"g", 50, 75, "2s"}) {
		t.Errorf("%+v", m.Groups)
	}
}

// Records that a share group is done with are no lag, also behind one that it still has to read.
func TestAShareGroupIsAsFarAsItsLagSays(t *testing.T) {
	ends := kadm.ListedOffsets{"a": {0: {Topic: "a", Offset: 100}}}
	for lag, want := range map[int64]int64{1: 99, 0: 100, 95: 10, -1: 10} { // 95: written since
		g := kadm.DescribedShareGroupOffsets{Offsets: kadm.ShareOffsets{"a": {0: {Topic: "a", StartOffset: 10, Lag: lag}}}}
		if got := asFarAs(g, ends)["a"][0].At; got != want {
			t.Errorf("with a lag of %d it is at %d, want %d", lag, got, want)
		}
	}
}
