package handler

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Group overrides must be within the limits in the broker configuration.
func TestGroupSettingsHaveBounds(t *testing.T) {
	c := newFakeCluster(t, 3)
	for _, tc := range []struct {
		name, value string
		allowed     bool
	}{
		{"consumer.assignment.interval.ms", "0", true},
		{"share.assignment.interval.ms", "15000", true},
		{"streams.assignment.interval.ms", "15001", false},
		{"streams.initial.rebalance.delay.ms", "600000", true},
		{"streams.initial.rebalance.delay.ms", "-1", false},
		{"consumer.session.timeout.ms", "44999", false},
		{"share.auto.offset.reset", "by_duration:PT1H", true},
		{"streams.task.offset.interval.ms", "14999", false},
		{"streams.task.offset.interval.ms", "3600000", true},
		{"streams.rack.aware.assignment.tags", "zone,cluster", true},
		{"streams.assignor.name", "mine", false},
		{"consumer.assignor.offload.enable", "false", true},
		{"share.auto.offset.reset", "by_duration:1h", false},
	} {
		if err := checkGroupConfig(c, tc.name, &tc.value); (err == nil) != tc.allowed {
			t.Errorf("%s=%s: %v", tc.name, tc.value, err)
		}
	}
}

func TestGroupBoundsFollowBrokerSettings(t *testing.T) {
	fake := newFakeCluster(t, 3)
	names := map[string]string{ // group setting by bound
		"group.streams.max.standby.replicas": "streams.num.standby.replicas",
		"group.streams.max.warmup.replicas":  "streams.num.warmup.replicas",
	}
	bound := regexp.MustCompile(`^group\.(consumer|share|streams)\.(min|max)\.(.+\.(ms|limit|locks))$`)
	for _, s := range configdef.BrokerSettings {
		if m := bound.FindStringSubmatch(s.Name); m != nil && s.Support == configdef.Implemented {
			names[s.Name] = m[1] + "." + m[3]
		}
	}
	if len(names) < 27 {
		t.Errorf("found %d bounds, want at least 27", len(names))
	}
	for bound, name := range names {
		oldLimit := fake.Setting(bound).Int()
		newLimit := oldLimit - 1
		if strings.Contains(bound, ".min.") {
			newLimit = oldLimit + 1
		}
		c := configuredCluster{fake, map[string]string{bound: fmt.Sprint(newLimit)}}
		for value, want := range map[int64]bool{oldLimit: false, newLimit: true} {
			if err := checkGroupConfig(c, name, new(fmt.Sprint(value))); (err == nil) != want {
				t.Errorf("%s=%d with %s=%d: got %v, want accepted = %t", name, value, bound, newLimit, err, want)
			}
		}
	}
}

// Both the broker default and the group override reach the share partition or coordinator.
func TestGroupSettingsReachStateMachines(t *testing.T) {
	env := func(c Cluster) streams.HeartbeatContext {
		return newStreamsGroupEnv(&Call{Request: &server.Request{}, Cluster: c}, &coordinator.TopicTracker{}, "g")
	}
	for _, tc := range []struct {
		name  string
		value int
		read  func(Cluster) any
	}{
		{"share.delivery.count.limit", 7, func(c Cluster) any { return ShareGroupSettings(c, "g").MaxDeliveries }},
		{"share.partition.max.record.locks", 170, func(c Cluster) any { return ShareGroupSettings(c, "g").MaxRecords }},
		{"share.record.lock.duration.ms", 17_000, func(c Cluster) any { return ShareGroupSettings(c, "g").LockMS }},
		{"streams.acceptable.recovery.lag", 7, func(c Cluster) any { return env(c).Warmups.AcceptableLag }},
		{"streams.heartbeat.interval.ms", 7000, func(c Cluster) any { return env(c).HeartbeatIntervalMS }},
		{"streams.num.standby.replicas", 1, func(c Cluster) any { return env(c).Standbys }},
		{"streams.num.warmup.replicas", 7, func(c Cluster) any { return env(c).Warmups.MaxTasks }},
		{"streams.rack.aware.assignment.tags", 7, func(c Cluster) any { return strings.Join(env(c).Tags, ",") }},
		{"streams.session.timeout.ms", 47_000, func(c Cluster) any { return env(c).SessionTimeoutMS }},
		{"streams.task.offset.interval.ms", 17_000, func(c Cluster) any { return env(c).TaskOffsetIntervalMS }},
	} {
		fake, byDefault, override := newFakeCluster(t, 3), fmt.Sprint(tc.value), fmt.Sprint(tc.value+1)
		c := configuredCluster{fake, map[string]string{"group." + tc.name: byDefault}}
		if got := fmt.Sprint(tc.read(c)); got != byDefault {
			t.Errorf("group.%s: got %s, want %s", tc.name, got, byDefault)
		}
		fake.mustSubmit(t, metadata.Command{
			AlterGroup: &metadata.AlterGroup{Group: "g", Set: map[string]*string{tc.name: &override}},
		})
		if got := fmt.Sprint(tc.read(c)); got != override {
			t.Errorf("%s: got %s, want %s", tc.name, got, override)
		}
	}
}
