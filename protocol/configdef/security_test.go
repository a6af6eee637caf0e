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

func TestSuperUsersRejectsCommaSeparatedPrincipals(t *testing.T) {
	for text, isValid := range map[string]bool{
		"User:a;User:b":                true,
		"User:CN=a,OU=User:b;Group:c":  true,
		`User:CN=a\,User:b`:            true,
		"User:a,User:b":                false,
		"User:a;User:CN=b,O=c, user:d": false,
		"User:a,Group:b":               false,
	} {
		if _, err := Broker(SuperUsers).Parse(text); (err == nil) != isValid {
			t.Errorf("%s: got error %v, want valid: %t", text, err, isValid)
		}
	}
}
