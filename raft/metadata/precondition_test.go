package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestConfigPreconditionEnforced(t *testing.T) {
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
		h := newFixture(t, 1)
		h.mustApply(createTopicCommand("based", 9, []NodeID{1}))

		for actual := range values {
			for expected := range values {
				h.mustApply(alter(map[string]*string{"x": values[actual]}, nil))
				err := h.apply(alter(map[string]*string{"y": new("b")},
					ConfigPrecondition{"x": values[expected]})).Err

				conflicts := actual != expected
				if conflicts && (err == nil || !errors.Is(err, ErrConfigConflict)) {
					t.Errorf("%s, value %d, precondition %d: got %v, want a conflict", resource, actual, expected, err)
				}
				if !conflicts && err != nil {
					t.Errorf("%s, value %d: got %v for a true precondition, want nil", resource, actual, err)
				}
			}
		}
	}
}

func TestNodeSettingsLimit(t *testing.T) {
	h := newFixture(t, 1)
	node := DefaultNode
	set := func(from, to int, value *string) Command {
		c := &AlterConfigs{Node: &node, Set: map[string]*string{}}
		for n := from; n < to; n++ {
			c.Set[fmt.Sprint("x", n)] = value
		}
		return Command{AlterConfigs: c}
	}

	h.mustReject(set(0, maxNodeSettings+1, new("a")))
	h.mustApply(set(0, maxNodeSettings, new("a")))

	// Deleting a setting frees exactly one slot.
	h.mustApply(set(0, 1, nil))
	h.mustApply(set(0, 1, new("a")))
	h.mustRejectWithCode(set(maxNodeSettings, maxNodeSettings+1, new("a")), kerr.InvalidConfig)
}
