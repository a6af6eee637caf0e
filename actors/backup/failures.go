package backup

import (
	"errors"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// failures records the topics that one attempt cannot back up. It is safe for concurrent use.
type failures struct {
	allowPartial bool
	known        map[metadata.TopicID]bool // topics that the preceding point lacks

	mu   sync.Mutex
	errs map[metadata.TopicID]error
}

// fail records the first error of a topic.
func (f *failures) fail(t *metadata.Topic, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.errs == nil {
		f.errs = make(map[metadata.TopicID]error)
	}
	if f.errs[t.ID] == nil {
		f.errs[t.ID] = err
	}
}

func (f *failures) errorOf(t *metadata.Topic) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.errs[t.ID]
}

// healthy returns the topics that have not failed.
func (f *failures) healthy(topics []*metadata.Topic) []*metadata.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool { return f.errorOf(t) != nil })
}

// firstIntolerable returns the first failure that justifies another attempt instead of a partial
// point. A retry does not help if an object is lost, or if the topic already failed in the
// preceding backup, unless it only needs a shorter upload.
func (f *failures) firstIntolerable(topics []*metadata.Topic) error {
	for _, t := range topics {
		err := f.errorOf(t)
		failsAgain := f.known[t.ID] && !errors.Is(err, errCutObsolete)
		permanent := IsDataLoss(err) || failsAgain
		if err != nil && !permanent && !f.allowPartial {
			return err
		}
	}
	return nil
}
