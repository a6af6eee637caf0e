package coordinator

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fixedLog returns the same chunks for every read.
type fixedLog []logreader.Chunk

func (l fixedLog) Read(int64, logreader.Limits) ([]logreader.Chunk, error) { return l, nil }

// An unreadable log must fail the load. Stopping silently would lose commits, and retrying would
// loop indefinitely.
func TestReplayLogFailsWithoutProgress(t *testing.T) {
	whole := logreader.Chunk(batch.Build([]batch.Record{{Key: []byte("k"), Value: []byte("v")}}))
	for name, c := range map[string]struct {
		log    fixedLog
		end    int64
		failed bool
	}{
		"empty read":      {nil, 5, true},
		"rubbish":         {fixedLog{logreader.Chunk("rubbish")}, 5, true},
		"truncated batch": {fixedLog{whole[:len(whole)-3]}, 5, true},
		"repeated batch":  {fixedLog{whole}, 5, true},
		"complete log":    {fixedLog{whole}, 1, false},
		"an empty log":    {nil, 0, false},
	} {
		done := make(chan error, 1)
		go func() {
			done <- replayLog(group.New(group.Config{}, func() string { return "" }), c.log, 0, c.end,
				&corruptRecords{})
		}()
		select {
		case err := <-done:
			if (err != nil) != c.failed {
				t.Errorf("%s: %v", name, err)
			}
		case <-time.After(polltest.HangTimeout):
			t.Fatalf("%s: load timed out", name)
		}
	}
}
