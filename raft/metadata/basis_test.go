package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func raise(level int16) Command {
	return Command{UpdateFeatures: &UpdateFeatures{Updates: []FeatureUpdate{{Name: ClusterVersion, Level: level}}}}
}

// Below Level5 a change is made whatever its basis says, as earlier builds make it.
func TestAChangeIsHeldToItsBasis(t *testing.T) {
	node, values := DefaultNode, []*string{nil, new(""), new("a")}
	for resource, alter := range map[string]func(set map[string]*string, b ConfigPrecondition) Command{
		"topic": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterConfigs: &AlterConfigs{Topic: &TopicID{9}, Set: set, Basis: b}}
		},
		"node": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterConfigs: &AlterConfigs{Node: &node, Set: set, Basis: b}}
		},
		"subscription": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterClientMetrics: &AlterClientMetrics{Name: "s", Set: set, Basis: b}}
		},
	} {
		h := newHouseUpTo(t, 1, Level5)
		h.must(create("based", 9, []NodeID{1}))
		for _, level := range []int16{Level4, Level5} {
			h.must(raise(level))
			for is := range values {
				for was := range values {
					h.must(alter(map[string]*string{"x": values[is]}, nil))
					err := h.do(alter(map[string]*string{"y": new("b")}, ConfigPrecondition{"x": values[was]})).Err
					if want := level == Level5 && is != was; (err != nil) != want || want && !errors.Is(err, ErrConfigConflict) {
						t.Errorf("%s at level %d, value %d where it was value %d: %v", resource, level, is, was, err)
					}
				}
			}
		}
	}
}

func TestSettingsOfANodeAreBounded(t *testing.T) {
	h, node := newHouseUpTo(t, 1, Level5), DefaultNode
	set := func(from, to int, value *string) Command {
		c := &AlterConfigs{Node: &node, Set: map[string]*string{}}
		for n := from; n < to; n++ {
			c.Set[fmt.Sprint("x", n)] = value
		}
		return Command{AlterConfigs: c}
	}
	h.must(set(0, maxNodeSettings+2, new("a")))
	h.must(raise(Level5))
	h.must(set(0, 1, nil)) // one that has too many can have fewer
	h.must(set(1, 3, nil))
	h.must(set(0, 1, new("a")))
	if err := h.refused(set(1, 2, new("a"))); !errors.Is(err, kerr.InvalidConfig) {
		t.Error(err)
	}
}
