package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func setLevelCommand(level int16) Command {
	return Command{UpdateFeatures: &UpdateFeatures{Updates: []FeatureUpdate{{Name: ClusterVersion, Level: level}}}}
}

// Below Level5, preconditions are ignored to match older versions.
func TestConfigPreconditionEnforcedFromLevel5(t *testing.T) {
	node, values := DefaultNode, []*string{nil, new(""), new("a")}
	for resource, alter := range map[string]func(set map[string]*string, b ConfigPrecondition) Command{
		"topic": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterConfigs: &AlterConfigs{Topic: &TopicID{9}, Set: set, Precondition: b}}
		},
		"node": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterConfigs: &AlterConfigs{Node: &node, Set: set, Precondition: b}}
		},
		"subscription": func(set map[string]*string, b ConfigPrecondition) Command {
			return Command{AlterClientMetrics: &AlterClientMetrics{Name: "s", Set: set, Precondition: b}}
		},
	} {
		h := newFixtureWithMaxLevel(t, 1, Level5)
		h.mustApply(createTopicCommand("based", 9, []NodeID{1}))
		for _, level := range []int16{Level4, Level5} {
			h.mustApply(setLevelCommand(level))
			for actual := range values {
				for expected := range values {
					h.mustApply(alter(map[string]*string{"x": values[actual]}, nil))
					err := h.apply(alter(map[string]*string{"y": new("b")},
						ConfigPrecondition{"x": values[expected]})).Err
					if want := level == Level5 && actual != expected; (err != nil) != want ||
						want && !errors.Is(err, ErrConfigConflict) {
						t.Errorf("%s at level %d, value %d, precondition %d: unexpected result %v",
							resource, level, actual, expected, err)
					}
				}
			}
		}
	}
}

func TestNodeSettingsLimit(t *testing.T) {
	h, node := newFixtureWithMaxLevel(t, 1, Level5), DefaultNode
	set := func(from, to int, value *string) Command {
		c := &AlterConfigs{Node: &node, Set: map[string]*string{}}
		for n := from; n < to; n++ {
			c.Set[fmt.Sprint("x", n)] = value
		}
		return Command{AlterConfigs: c}
	}
	h.mustApply(set(0, maxNodeSettings+2, new("a")))
	h.mustApply(setLevelCommand(Level5))
	h.mustApply(set(0, 1, nil)) // removals are allowed above the limit
	h.mustApply(set(1, 3, nil))
	h.mustApply(set(0, 1, new("a")))
	if err := h.mustReject(set(1, 2, new("a"))); !errors.Is(err, kerr.InvalidConfig) {
		t.Error(err)
	}
}
