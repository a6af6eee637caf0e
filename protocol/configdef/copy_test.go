package configdef

import (
	"slices"
	"testing"
)

func TestEverySettingHasCopyPolicy(t *testing.T) {
	for _, s := range slices.Concat(TopicSettings, BrokerSettings, GroupSettings, ClientMetricsSettings) {
		if s.Copy.Restore == 0 || s.Copy.Mirror == 0 {
			t.Errorf("%s has no copy policy: wrap its definition in a function from copy.go", s.Name)
		}
	}
}

func TestCopyPoliciesTakeEffect(t *testing.T) {
	for _, s := range slices.Concat(BrokerSettings, GroupSettings, ClientMetricsSettings) {
		if s.Copy.Mirror > MirrorNever {
			t.Errorf("%s: mirrors copy only topic settings", s.Name)
		}
	}
	for _, s := range GroupSettings {
		if s.Copy.Restore == RestoreEffective {
			t.Errorf("%s: backups do not contain the values that groups inherit", s.Name)
		}
	}
	for _, s := range ClientMetricsSettings {
		if s.Copy.Restored() {
			t.Errorf("%s: backups do not contain client metrics subscriptions", s.Name)
		}
	}
}
