package archiver

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestDeletedTopicsAreSweptTwiceAndAfterRelease(t *testing.T) {
	const delay = 3
	var c collector
	var deleted []metadata.TopicID
	var passes []int64
	for c.pass = 1; c.pass <= 20; c.pass++ {
		switch c.pass {
		case 2, 3:
			deleted = append(slices.Clip(deleted), metadata.TopicID{byte(c.pass)})
		case 15:
			c.holds = nil
		}
		work := &collection{agingDue: c.pass + delay}
		if c.planTopics(work, deleted); work.deleted != nil {
			passes = append(passes, c.pass)
			work.topicsSwept = c.pass != 5 // A failed sweep is repeated.
			if c.pass < 15 {
				work.holds, work.holdsLoaded, work.topicsHeld = tiering.Holds{{To: 1}}, true, true
			}
			c.finish(work)
		}
	}
	if want := []int64{2, 3, 5, 6, 9, 15}; !slices.Equal(passes, want) {
		t.Errorf("topics were swept in passes %v, want %v", passes, want)
	}
}

func TestHeldAndRecentDeletionsRemainInMetadata(t *testing.T) {
	aged := append([]metadata.TopicID{{1}, {2}}, make([]metadata.TopicID, retainedDeletions)...)
	if got := finishedTopics(aged, aged[:1]); !slices.Equal(got, aged[1:2]) {
		t.Errorf("finished topics = %v", got)
	}
}
