package groups

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/lag"
)

func TestGroupReportWithUnavailablePartition(t *testing.T) {
	lags := []adminclient.PartitionLag{
		{Lag: lag.Partition{Committed: 3, End: 10}},
		{Lag: lag.Partition{Committed: 3, Start: lag.Unknown, End: lag.Unknown}},
	}

	if got := newLagRows(lags, WithOffsetLag)[1].Deleted; got != nil {
		t.Errorf("got %d deleted offsets without the log start, want none", *got)
	}
	if got := newGroupReport(&adminclient.Group{}, lags, WithOffsetLag).Lag; got != nil {
		t.Errorf("got the partial total %d, want none", *got)
	}
	if got := newGroupReport(&adminclient.Group{}, lags[:1], WithOffsetLag).Lag; got == nil || *got != 7 {
		t.Errorf("got the total %v for the available partition, want 7", got)
	}
}
