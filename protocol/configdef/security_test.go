package configdef

import "testing"

// Per-listener overrides are read-only and sensitive, like the base setting.
func TestListenerSettingsAreReadOnly(t *testing.T) {
	for _, name := range []string{
		"sasl.jaas.config", "listener.name.external.sasl.jaas.config", "listener.name.external.plain.sasl.jaas.config",
	} {
		if c := Broker(name); c == nil || !c.ReadOnly || !c.Secret() {
			t.Errorf("%s: %+v", name, c)
		}
	}
	if c := Broker("listener.name.external.nonsense"); c != nil {
		t.Errorf("%+v", c)
	}
}
