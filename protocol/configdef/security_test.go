package configdef

import "testing"

// What is set for one listener is no more altered by clients, or shown, than what is for all.
func TestSettingsOfAListenerAreFixed(t *testing.T) {
	for _, name := range []string{"sasl.jaas.config", "listener.name.external.sasl.jaas.config", "listener.name.external.plain.sasl.jaas.config"} {
		if c := Broker(name); c == nil || !c.ReadOnly || !c.Secret() {
			t.Errorf("%s: %+v", name, c)
		}
	}
	if c := Broker("listener.name.external.nonsense"); c != nil {
		t.Errorf("%+v", c)
	}
}
