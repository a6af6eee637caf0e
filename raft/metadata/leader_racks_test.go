package metadata

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

func TestLeaderRacksPrecedence(t *testing.T) {
	image := &Image{NodeConfigs: map[NodeID]map[string]string{DefaultNode: {configdef.DefaultLeaderRacks: "a,b"}}}
	override := func(racks string) map[string]string { return map[string]string{configdef.TopicLeaderRacks: racks} }

	for name, c := range map[string]struct{ got, want LeaderRacks }{
		"default":        {got: image.LeaderRacks(nil), want: LeaderRacks{"a", "b"}},
		"override":       {got: image.LeaderRacks(override("c")), want: LeaderRacks{"c"}},
		"empty override": {got: image.LeaderRacks(override("")), want: nil},
		"metadata group": {got: image.LeaderRacksOf(&Partition{RaftGroup: MetaRaftGroup}), want: nil},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%s: got racks %v, want %v", name, c.got, c.want)
		}
	}
}

func TestCheckLeaderRacks(t *testing.T) {
	image := &Image{Nodes: map[NodeID]*Node{1: {Rack: "b"}, 2: {Rack: "a"}, 3: {Rack: "a"}, 4: {}}}

	for _, c := range []struct {
		image         *Image
		before, after string
		want          string
	}{
		{image: image, after: "a, b"},
		{image: image, before: "gone", after: "gone,a"},
		{image: image, after: "a,B", want: `cannot set s: no node is in rack "B"; use one of a, b`},
		{image: &Image{}, after: "a", want: `cannot set s: no node is in rack "a"; set broker.rack on the nodes first`},
	} {
		got := ""
		if err := c.image.CheckLeaderRacks("s", c.before, c.after); err != nil {
			got = err.Detail
		}

		if got != c.want {
			t.Errorf("changing %q to %q: got error %q, want %q", c.before, c.after, got, c.want)
		}
	}
}
