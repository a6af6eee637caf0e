package coordinator

import (
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// TopicsSeen tells when there are other topics than before, or larger ones, and looks for some.
// Most images differ in something else, and to look for the topics of every group costs more than
// to compare two images.
// Safe for any goroutine; the zero value is ready for use.
type TopicsSeen struct {
	mu    sync.Mutex
	image *metadata.Image // the newest that was looked at
	since uint64          // index of the first image with these topics

	turn     actors.Semaphore // of those who search; nil before the first
	searches map[Sought]*search
	seekers  map[any]*seeker // by Sought.By
}

// Version returns the index of the first image that had an image's topics, as far as is known
// here.
func (s *TopicsSeen) Version(image *metadata.Image) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.image != nil && image.Index < s.image.Index {
		return min(s.since, image.Index) // nobody is to take what comes next for older
	}
	if s.image == nil || !sameTopics(s.image, image) {
		s.since = image.Index
	}
	s.image = image
	return s.since
}

// sameTopics reports whether two images have the same topics of the same size.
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
