package handler

import "testing"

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
