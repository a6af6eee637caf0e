package source

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Selector matches the topics and groups of a mirror.
type Selector struct{ topics, excluded, groups *regexp.Regexp }

// NewSelector compiles the patterns of o. An empty pattern matches nothing.
func NewSelector(o metadata.MirrorOptions) (Selector, error) {
	var compiled [3]*regexp.Regexp
	for i, pattern := range []string{o.Topics, o.ExcludeTopics, o.Groups} {
		var err error
		if compiled[i], err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
			return Selector{}, fmt.Errorf("invalid pattern %q: %w", pattern, err)
		}
	}
	return Selector{compiled[0], compiled[1], compiled[2]}, nil
}

// coordinatorTopics are excluded even if the source does not mark them as internal.
var coordinatorTopics = []string{metadata.ConsumerOffsets, metadata.TransactionState, metadata.ShareGroupState}

// Topics returns the sorted names of the selected topics.
func (s Selector) Topics(l Layout) (names []string) {
	for name, t := range l.Topics {
		if !t.Internal && !slices.Contains(coordinatorTopics, name) && s.topics.MatchString(name) &&
			!s.excluded.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// MatchesGroup reports whether a group is selected.
func (s Selector) MatchesGroup(id string) bool { return id != "" && s.groups.MatchString(id) }
