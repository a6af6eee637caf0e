package source

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Selector matches the topics and groups of a mirror.
type Selector struct {
	metadata.MirroredTopics

	groups, excludedGroups *regexp.Regexp
	options                metadata.MirrorOptions
	invertGroups           bool
}

// NewSelector compiles the patterns of o. An empty pattern matches nothing.
func NewSelector(o metadata.MirrorOptions) (Selector, error) {
	topics, err := o.MirroredTopics()
	if err != nil {
		return Selector{}, err
	}

	groups, err := metadata.CompileMirrorPattern(o.Groups)
	if err != nil {
		return Selector{}, err
	}
	excludedGroups, err := metadata.CompileMirrorPattern(o.ExcludeGroups)
	if err != nil {
		return Selector{}, err
	}

	return Selector{MirroredTopics: topics, groups: groups, excludedGroups: excludedGroups, options: o}, nil
}

// NewFilter returns a function that matches whole names. An empty pattern matches all names.
func NewFilter(pattern string) (func(name string) bool, error) {
	compiled, err := metadata.CompileMirrorPattern(cmp.Or(pattern, ".*"))
	if err != nil {
		return nil, err
	}
	return compiled.MatchString, nil
}

// IsUserTopic reports whether a topic exists and is not internal. The coordinators' topics are
// excluded even if the source does not mark them as internal.
func (l Layout) IsUserTopic(name string) bool {
	t, ok := l.Topics[name]
	return ok && !t.Internal && !metadata.IsCoordinatorTopic(name)
}

// Topics returns the sorted names of the selected topics.
func (s Selector) Topics(l Layout) (names []string) {
	for name := range l.Topics {
		if l.IsUserTopic(name) && s.MatchesTopic(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Literals describes a superset of the selected topics: each of them has one of the prefixes or
// names.
func (s Selector) Literals() (prefixes, names []string) {
	alternatives := []string{s.options.Topics}
	if !strings.ContainsAny(s.options.Topics, "([") {
		alternatives = strings.Split(s.options.Topics, "|")
	}

	for _, pattern := range alternatives {
		compiled, err := regexp.Compile(pattern)
		if err != nil {
			return []string{""}, nil
		}
		if literal, complete := compiled.LiteralPrefix(); complete {
			names = append(names, literal)
		} else {
			prefixes = append(prefixes, literal)
		}
	}
	return prefixes, names
}

// HasGroups reports whether any group can be selected.
func (s Selector) HasGroups() bool { return s.options.Groups != "" }

// MatchesGroup reports whether a group is selected.
func (s Selector) MatchesGroup(id string) bool {
	selected := s.groups.MatchString(id) != s.invertGroups
	return id != "" && selected && !s.excludedGroups.MatchString(id)
}

// UnselectedGroups returns a selector for the groups that s neither selects nor excludes. ok is
// false if s selects all groups or none.
func (s Selector) UnselectedGroups() (unselected Selector, ok bool) {
	s.invertGroups = true
	return s, s.HasGroups() && s.options.Groups != ".*"
}
