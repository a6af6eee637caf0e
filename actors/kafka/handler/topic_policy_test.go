package handler

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// overridingCluster has four nodes and the given broker settings. Its topic t has one partition,
// three replicas and the default retention of 7 days.
type overridingCluster struct {
	resolvingCluster
	values configdef.Values
}

func (c overridingCluster) Setting(name string) configdef.Value {
	if v, ok := c.values[name]; ok {
		return v
	}
	return c.resolvingCluster.Setting(name)
}

// parsePairs parses space-separated name=value pairs and adds prefix to each name.
func parsePairs(prefix, text string) map[string]string {
	pairs := make(map[string]string)
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		pairs[prefix+name] = value
	}
	return pairs
}

func newOverridingCluster(t *testing.T, settings map[string]string) overridingCluster {
	values, err := configdef.ParseBroker(settings)
	if err != nil {
		t.Fatal(err)
	}
	return overridingCluster{resolvingCluster{&limitedCluster{newFakeCluster(t, 4), 1000}, 2}, values}
}

func newPolicyCluster(t *testing.T, rules string) overridingCluster {
	return newOverridingCluster(t, parsePairs("topic.policy.", rules))
}

func TestTopicPolicyAppliesToEveryPath(t *testing.T) {
	only := func(name string) map[string]topicPath { return map[string]topicPath{name: growthPaths[name]} }
	grow, reassign := only("CreatePartitions"), only("AlterPartitionAssignments")
	for _, tc := range []struct {
		paths                 map[string]topicPath
		rules, topic, configs string
		allowed               bool
	}{
		{creationPaths, "min.partitions=2 max.partitions=2", "n", "", true},
		{creationPaths, "max.partitions=1", "n", "", false},
		{alterationPaths, "min.retention.bytes=9", "t", "retention.bytes=9", true},
		{alterationPaths, "min.retention.bytes=9", "t", "retention.bytes=8", false},
		{grow, "max.partitions=2", "t", "", true},
		{grow, "max.partitions=1", "t", "", false},
		{reassign, "max.replication.factor=4", "t", "", true},
		{reassign, "max.replication.factor=3", "t", "", false},
	} {
		for name, path := range tc.paths {
			if name == "mirror creation" {
				continue // The cluster has no mirror. Package topicadmin tests the exemption.
			}
			c := newPolicyCluster(t, tc.rules)
			before := c.Image().Topics
			err := path(t, c, topicChange{tc.topic, 2, parsePairs("", tc.configs)})
			rejected := protocol.Code(err) == kerr.PolicyViolation.Code && maps.Equal(c.Image().Topics, before)
			if allowed := tc.allowed || name == "restore"; allowed && err != nil || !allowed && !rejected {
				t.Errorf("%s with %q under %q: got %v, want allowed = %t", name, tc.configs, tc.rules, err, allowed)
			}
		}
	}
}
