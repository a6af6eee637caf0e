package protocol

import (
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Regression test: errors for 10,000 partitions of a topic with a 32 KB name used 300 MB.
func TestErrorfTruncatesDetail(t *testing.T) {
	err := Errorf(kerr.UnknownTopicOrPartition, "unknown topic %q", strings.Repeat("ä", 1<<20))
	if len(err.Detail) > maxDetailBytes+3 || !utf8.ValidString(err.Detail) ||
		!strings.HasPrefix(err.Detail, "unknown topic \"ä") {
		t.Errorf("%d bytes: %.40s", len(err.Detail), err.Detail)
	}
	if short := Errorf(kerr.UnknownTopicOrPartition, "unknown topic %q", "t"); short.Detail != `unknown topic "t"` {
		t.Errorf("%q", short.Detail)
	}
}

// Formatting must be cheap because one request can cause 10,000 errors that quote a 1 MB name.
func TestErrorfBoundsAllocation(t *testing.T) {
	name := strings.Repeat("x", 1<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_ = Errorf(kerr.UnknownTopicOrPartition, "unknown topic %q", name)
	runtime.ReadMemStats(&after)
	if cost := after.TotalAlloc - before.TotalAlloc; cost > 100*maxDetailBytes {
		t.Errorf("detail limited to %d bytes allocated %d bytes", maxDetailBytes, cost)
	}
}
