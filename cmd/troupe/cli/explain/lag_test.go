package explain

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// The diagnosis has no finding for a lag without pending records, so the summary must explain it.
func TestSummarizeLagWithoutPendingRecords(t *testing.T) {
	aborted := lag.Partition{End: 300, Next: lag.Next{Outcome: lag.NoRecord}}
	for name, c := range map[string]struct {
		other lag.Partition
		want  bool
	}{
		"caught up":   {lag.Partition{Committed: 5, End: 5}, true},
		"behind":      {lag.Partition{End: 5, Next: lag.Next{Outcome: lag.Found}}, false},
		"not read":    {lag.Partition{End: 5}, false},
		"unavailable": {lag.Partition{End: lag.Unknown}, false},
	} {
		got := summarizeLag([]adminclient.PartitionLag{{Lag: aborted}, {Lag: c.other}})
		if strings.Contains(got, "aborted records") != c.want {
			t.Errorf("%s: got %q, want a mention of aborted records: %t", name, got, c.want)
		}
	}
}
