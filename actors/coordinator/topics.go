package coordinator

import (
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// TopicTracker detects changes to the set of topics and their partition counts, and runs regex
// searches. Most metadata updates change neither, and comparing images is cheaper than resolving
// every group's subscriptions. It is safe for concurrent use, and the zero value is ready.
type TopicTracker struct {
	mu      sync.Mutex
	image   *metadata.Image // latest image seen
	version uint64          // index of the first image with these topics

	semaphore actors.Semaphore // held by the running search; created lazily
	searches  map[TopicQuery]*topicSearch
	clients   map[any]*searchClient // by TopicQuery.Client
}

// Version returns the index of the earliest observed image since which the topics of image are
// unchanged.
func (t *TopicTracker) Version(image *metadata.Image) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()

	// Concurrent callers can pass images out of order. Adopting an older image would make the
	// version alternate, and groups resolve their regular expressions again whenever it changes.
	if t.image != nil && image.Index < t.image.Index {
		return min(t.version, image.Index) // must not exceed the version of a later image
	}

	if t.image == nil || !sameTopics(t.image, image) {
		t.version = image.Index
	}
	t.image = image
	return t.version
}

// sameTopics reports whether two images have the same topics and partition counts.
func sameTopics(a, b *metadata.Image) bool {
	if a == b {
		return true
	}
	if len(a.ByID) != len(b.ByID) {
		return false
	}

	for id, t := range a.ByID {
		if now := b.ByID[id]; now == nil || len(now.Partitions) != len(t.Partitions) {
			return false
		}
	}
	return true
}
