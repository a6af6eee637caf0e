package handler

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

func TestStartupSettingsRejectDynamicChanges(t *testing.T) {
	for _, name := range []string{"admin.token", "audit.log", "memory", "ssl.client.auth"} {
		if checkBrokerSetting(name, new("none")) == nil {
			t.Errorf("setting %s succeeded, want an error", name)
		}
		if err := checkBrokerSetting(name, nil); err != nil {
			t.Errorf("deleting a stored value of %s: %v", name, err)
		}
	}
}

// Kafka changes these settings at run time, and librdkafka's admin test relies on that.
func TestUnusedSASLSettingsAcceptDynamicChanges(t *testing.T) {
	for _, name := range []string{"sasl.kerberos.min.time.before.relogin", "sasl.login.refresh.buffer.seconds"} {
		if err := checkBrokerSetting(name, new("58")); err != nil {
			t.Errorf("setting %s: %v", name, err)
		}
	}
}

// The broker would store such a name like that of a plugin's setting, without any effect.
func TestTroupeTopicSettingIsRejectedForBrokers(t *testing.T) {
	tests := []struct{ name, wantMessage string }{
		{name: "troupe.preferred.leader.racks", wantMessage: "for brokers, set preferred.leader.racks"},
		{name: "troupe.misspelled", wantMessage: "is not a broker setting"},
	}

	for _, test := range tests {
		err := checkBrokerSetting(test.name, new("eu-1"))

		if err == nil || !strings.Contains(err.Error(), test.wantMessage) {
			t.Errorf("%s: got error %v, want one that contains %q", test.name, err, test.wantMessage)
		}
	}
}

// troupe apply records its files through the Kafka API.
func TestAppliedFileIsAcceptedAsBrokerSetting(t *testing.T) {
	name := clusterinfo.AppliedFilePrefix + "pipeline.00000001.digest"

	if err := checkBrokerSetting(name, new("true")); err != nil {
		t.Errorf("%s: got error %v, want none", name, err)
	}
}
