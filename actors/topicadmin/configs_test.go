package topicadmin

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A minimum compaction lag above the maximum is rejected on topic creation and alteration. Broker
// defaults apply to unset values.
func TestCompactionLagRangeValidation(t *testing.T) {
	const minLag, maxLag = minLagSetting, maxLagSetting
	c := newFakeCluster(t, 3)
	if err := SetConfigs(t.Context(), c, c.Image().Topics["t"], map[string]string{maxLag: "2000"}); err != nil {
		t.Fatal(err)
	}
	create := func(configs map[string]string) error {
		return (&NewTopic{Name: "n", Partitions: 1, Replicas: 1, Configs: configs}).Plan(c)
	}
	alter := func(name string, value *string, replace bool) error {
		change := metadata.AlterConfigs{Set: map[string]*string{name: value}, Replace: replace}
		return AlterConfigs(t.Context(), c, c.Image().Topics["t"], change, true)
	}
	for name, tc := range map[string]struct {
		got  error
		want *kerr.Error
	}{
		"create with min above max":    {create(map[string]string{minLag: "10", maxLag: "5"}), kerr.InvalidConfig},
		"create with min equal to max": {create(map[string]string{minLag: "5", maxLag: "5"}), nil},
		"create with only min":         {create(map[string]string{minLag: "9000000000000"}), nil},
		"set min above max":            {alter(minLag, new("2001"), false), kerr.InvalidConfig},
		"set min equal to max":         {alter(minLag, new("2000"), false), nil},
		"another setting":              {alter("retention.ms", new("1"), false), nil},
		"delete max":                   {alter(maxLag, nil, false), nil},
		"replace all with larger min":  {alter(minLag, new("2001"), true), nil},
		"replace all with smaller max": {alter(maxLag, new("1"), true), nil},
	} {
		assertKafkaError(t, name, tc.got, tc.want, minLag)
	}
}

func TestTieringConfigValidation(t *testing.T) {
	c := newFakeCluster(t, 3)
	set := func(configs string, validateOnly bool) error {
		change := metadata.AlterConfigs{Set: make(map[string]*string)}
		for name, value := range parsePairs("", configs) {
			change.Set[name] = &value
		}
		return AlterConfigs(t.Context(), c, c.Image().Topics["t"], change, validateOnly)
	}
	const enable = "remote.storage.enable=true retention.ms=9 retention.bytes=9"
	assertKafkaError(t, "without an object store", set(enable, false), kerr.InvalidConfig, "disabled in the broker")
	c.configure(t, parsePairs("", "object.store.url=file:///bucket remote.log.storage.system.enable=true"))
	assertKafkaError(t, "with an object store", set(enable, false), nil, "")
	for _, configs := range []string{
		"local.retention.ms=9 remote.copy.lag.ms=9",
		"remote.log.copy.disable=true",
		"remote.storage.enable=false remote.log.delete.on.disable=true",
	} {
		assertKafkaError(t, configs, set(configs, true), nil, "")
	}
	for configs, text := range map[string]string{
		"cleanup.policy=compact":                            "only supports topics",
		"local.retention.ms=10":                             "not be more than retention.ms",
		"local.retention.bytes=-1":                          "must not be unlimited",
		"remote.copy.lag.ms=10":                             "must not exceed",
		"remote.log.copy.disable=true local.retention.ms=8": "identical value",
		"remote.storage.enable=false":                       "without deleting remote data",
	} {
		assertKafkaError(t, configs, set(configs, true), kerr.InvalidConfig, text)
	}
}

// Each change is valid alone, but the second was validated before the first had been applied.
func TestConcurrentChangesCannotCombineToInvalidSettings(t *testing.T) {
	tests := []struct {
		name          string
		first, second string
		wantConflict  bool
	}{
		{
			name:  "compaction of a tiered topic",
			first: "remote.storage.enable=true", second: "cleanup.policy=compact", wantConflict: true,
		},
		{
			name:  "tiering of a compacted topic",
			first: "cleanup.policy=compact", second: "remote.storage.enable=true", wantConflict: true,
		},
		{
			name:  "local retention above the total",
			first: "remote.storage.enable=true retention.ms=5", second: "local.retention.ms=9", wantConflict: true,
		},
		{
			name:  "minimum compaction lag above the maximum",
			first: "max.compaction.lag.ms=5", second: "min.compaction.lag.ms=9", wantConflict: true,
		},
		{
			name:  "tiering disabled without deleting its data",
			first: "remote.storage.enable=true", second: "remote.storage.enable=false", wantConflict: true,
		},
		{name: "unrelated setting", first: "remote.storage.enable=true", second: "max.message.bytes=1000"},
		{name: "same setting", first: "retention.ms=5", second: "retention.ms=9"},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newFakeCluster(t, 3)
			c.configure(t, parsePairs("", "object.store.url=file:///bucket remote.log.storage.system.enable=true"))
			stale := c.Image().Topics["t"]
			if err := SetConfigs(t.Context(), c, stale, parsePairs("", test.first)); err != nil {
				t.Fatalf("set %s: %v", test.first, err)
			}

			err := SetConfigs(t.Context(), c, stale, parsePairs("", test.second))

			if test.wantConflict && !errors.Is(err, metadata.ErrConfigConflict) {
				t.Errorf("set %s: got %v, want a conflict", test.second, err)
			}
			if !test.wantConflict && err != nil {
				t.Errorf("set %s: got %v, want success", test.second, err)
			}
		})
	}
}

func TestLeaderRacksValidation(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.Image().Nodes[1].Rack = "a"
	const setting = configdef.TopicLeaderRacks
	create := func(racks string) error {
		configs := map[string]string{setting: racks}
		return (&NewTopic{Name: "n", Partitions: 1, Replicas: 1, Configs: configs}).Plan(c)
	}
	set := func(name, value string) error {
		return SetConfigs(t.Context(), c, c.Image().Topics["t"], map[string]string{name: value})
	}

	assertKafkaError(t, "create", create("a"), nil, "")
	assertKafkaError(t, "create with a misspelled rack", create("x"), kerr.InvalidConfig, "use one of a")
	assertKafkaError(t, "create with a repeated rack", create("a,a"), kerr.InvalidConfig, "listed twice")
	assertKafkaError(t, "set a misspelled rack", set(setting, "x"), kerr.InvalidConfig, "use one of a")
	assertKafkaError(t, "set", set(setting, "a"), nil, "")

	c.Image().Nodes[1].Rack = "renamed"
	assertKafkaError(t, "change another setting after the rack is gone", set("retention.ms", "1"), nil, "")
}
