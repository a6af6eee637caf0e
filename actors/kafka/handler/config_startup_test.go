package handler

import "testing"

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
