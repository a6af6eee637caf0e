package metadata

import (
	"fmt"
	"regexp"
)

// MirroredTopics matches the names of the topics that a mirror copies. It is safe for concurrent
// use.
type MirroredTopics struct {
	included, excluded *regexp.Regexp
}

// MirroredTopics compiles the topic patterns of o. An empty pattern matches no topic.
func (o MirrorOptions) MirroredTopics() (MirroredTopics, error) {
	included, err := CompileMirrorPattern(o.Topics)
	if err != nil {
		return MirroredTopics{}, err
	}
	excluded, err := CompileMirrorPattern(o.ExcludeTopics)
	if err != nil {
		return MirroredTopics{}, err
	}
	return MirroredTopics{included: included, excluded: excluded}, nil
}

// MatchesTopic reports whether a topic name is selected. A coordinator's topic never is.
func (m MirroredTopics) MatchesTopic(name string) bool {
	return m.included.MatchString(name) && !m.Excludes(name) && !IsCoordinatorTopic(name)
}

// Excludes reports whether a topic name matches the exclusion pattern.
func (m MirroredTopics) Excludes(name string) bool { return m.excluded.MatchString(name) }

// CompileMirrorPattern compiles a pattern of MirrorOptions, which must match a whole name.
func CompileMirrorPattern(pattern string) (*regexp.Regexp, error) {
	compiled, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return nil, fmt.Errorf("invalid pattern %q: %w", pattern, err)
	}
	return compiled, nil
}

// IsCoordinatorTopic reports whether a topic stores the state of groups, share groups or
// transactions.
func IsCoordinatorTopic(name string) bool {
	return name == ConsumerOffsets || name == TransactionState || name == ShareGroupState
}
