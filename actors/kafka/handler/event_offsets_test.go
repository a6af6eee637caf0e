package handler

import (
	"testing"
	"time"
)

func TestCommitSeriesContinuesOnlyForwardOnKnownPartitions(t *testing.T) {
	var s commitSeries
	for i, step := range []struct {
		second, offset int64
		connection     uint64
		partition      int32
		continues      bool
	}{
		{second: 0, offset: 5},
		{second: 1, offset: 5, continues: true},
		{second: 2, offset: 9, continues: true},
		{second: 3, offset: 8},
		{second: 4, offset: 9, connection: 1},
		{second: 5, offset: 9, partition: 1},
		{second: 50, offset: 9, continues: true},
		{second: 100, offset: 9, partition: 1, continues: true}, // Partition 0 has renewed the series.
		{second: 160, offset: 9},
	} {
		commit := []committedOffset{{committedPartition{"t", step.partition}, step.offset}}
		if got := s.extend(time.Unix(step.second, 0), step.connection, "g", commit); got != step.continues {
			t.Errorf("step %d: got %v, want %+v", i, got, step)
		}
	}
}

func TestCommitSeriesIsBoundedAndHidesNoReset(t *testing.T) {
	var s commitSeries
	now, commit := time.Unix(0, 0), []committedOffset{{committedPartition{"t", 0}, 1}}
	for connection := range uint64(maxSeriesEntries) {
		s.extend(now, connection, "g", commit)
	}

	const late = maxSeriesEntries - 1
	if s.extend(now, late, "g", commit) || !s.extend(now, 0, "g", commit) || s.entries != maxSeriesEntries {
		t.Errorf("a full table with %d entries must continue only the series that it holds", s.entries)
	}

	now = now.Add(repeatInterval)
	if s.extend(now, late, "g", commit) || !s.extend(now, late, "g", commit) || s.entries != 2 {
		t.Errorf("got %d entries after all series expired, want one new series with its partition", s.entries)
	}
}
