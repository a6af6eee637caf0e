package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestAlterConfigsStoresCanonicalText(t *testing.T) {
	const set, subtract = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpSubtract
	const add, throttled = kmsg.IncrementalAlterConfigOpAppend, "leader.replication.throttled.replicas"
	topic, broker :=
		configResourceKey{kmsg.ConfigResourceTypeTopic, "t"}, configResourceKey{kmsg.ConfigResourceTypeBroker, ""}
	group := configResourceKey{kmsg.ConfigResourceTypeGroupConfig, "g"}
	metrics := configResourceKey{kmsg.ConfigResourceTypeClientMetrics, "m"}
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for _, step := range []struct {
		configEdit
		want string // empty if the change must be rejected
	}{
		{configEdit{topic, opReplace, "preallocate", "TRUE"}, "true"},
		{configEdit{topic, set, "cleanup.policy", "compact, delete"}, "compact,delete"},
		{configEdit{topic, subtract, "cleanup.policy", " delete "}, "compact"},
		{configEdit{broker, set, "log.cleaner.backoff.ms", "20000 "}, "20000"},
		{configEdit{group, set, "share.isolation.level", "read_committed "}, "read_committed"},
		{configEdit{group, set, "consumer.session.timeout.ms", " 50000"}, "50000"},
		{configEdit{metrics, set, "interval.ms", "1000\x00"}, "1000"},
		{configEdit{topic, set, "leader.replication.throttled.replicas", "${env:X}"}, ""},
		{configEdit{broker, set, "errors.deadletterqueue.topic.name.prefix", "${env:X}"}, ""},
		{configEdit{topic, set, throttled, "x"}, ""},
		{configEdit{topic, add, throttled, "0:1"}, "0:1"},
		{configEdit{topic, add, throttled, "1:2"}, "0:1,1:2"},
		{configEdit{group, set, "streams.rack.aware.assignment.tags", "zone,,cluster"}, ""},
		{configEdit{broker, set, "listener.name.a.ssl.unknown", "1"}, ""},
		{configEdit{broker, set, "max.connections.per.ip", "0"}, ""},
		{configEdit{broker, set, "max.connections.per.ip.overrides", "[::1]:5"}, "::1:5"},
		{configEdit{broker, set, "max.connections.per.ip", "0"}, "0"},
		{configEdit{broker, set, "plugin.password", "${file:/a:b}"}, ""},
		{configEdit{group, set, "streams.rack.aware.assignment.tags", "${env:X}"}, ""},
		{configEdit{metrics, set, "metrics", "${env:X}"}, ""},
	} {
		err := step.sendTo(t, c)
		i := c.Image()
		got := map[configResourceKey]map[string]string{
			topic: i.Topics["t"].Configs, broker: i.NodeConfigs[metadata.DefaultNode],
			group: i.GroupConfigs["g"], metrics: i.ClientMetrics["m"],
		}[step.resource][step.name]
		if got != step.want || (err != nil) != (step.want == "") {
			t.Errorf("%v: stored %q with error %v, want %q", step.configEdit, got, err, step.want)
		}
	}
}

func TestShareSettingsReadPaddedStoredValues(t *testing.T) {
	c := newFakeCluster(t, 3)
	set := map[string]*string{
		"share.isolation.level": new("read_committed "), "troupe.share.retry.backoff.ms": new("50 "),
	}
	command := metadata.Command{AlterGroup: &metadata.AlterGroup{Group: "g", Set: set}}
	if err := submitCommand(t.Context(), c, command); err != nil {
		t.Fatal(err)
	}
	if got := ShareGroupSettings(c, "g"); !got.ReadCommitted || got.BackoffMS != 50 {
		t.Errorf("got %+v, want read_committed and a backoff of 50 ms", got)
	}
}
