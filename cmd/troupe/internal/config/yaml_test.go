package config

import (
	"maps"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/yamldoc"
)

func flattenText(t *testing.T, text string) map[string]string {
	t.Helper()
	var doc map[string]yamlValue
	if err := yamldoc.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}

	settings := map[string]string{}
	flatten("", doc, func(name, value string) { settings[name] = value })
	return settings
}

func TestYAMLNumbersAreConvertedForNumericSettings(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"log.retention.bytes", "1_000_000_000", "1000000000"},
		{"log.retention.bytes", "9_223_372_036_854_775_807", "9223372036854775807"},
		{"log.retention.bytes", "1e12", "1000000000000"},
		{"fetch.max.bytes", "1e5", "100000"},
		{"num.partitions", "0x10", "16"},
		{"listener.name.internal.max.connections", "1_000", "1000"},
		{"disk.free.min.bytes", "1_024", "1024"},
		{"memory", "1_073_741_824", "1073741824"},
		{"trace.ratio", "1e-3", "0.001"},

		// Validation accepts or rejects these values as they were written.
		{"num.partitions", "010", "010"},
		{"num.partitions", "0_10", "0_10"},
		{"num.partitions", `"1_000"`, "1_000"},
		{"num.partitions", "1.5", "1.5"},
		{"num.partitions", "", ""},
		{"log.retention.bytes", "99999999999999999999", "99999999999999999999"},
		{"trace.ratio", ".inf", ".inf"},
		{"memory", "2GiB", "2GiB"},

		// These settings are text.
		{"admin.token", "1_000", "1_000"},
		{"ssl.key.password", "1e5", "1e5"},
		{"broker.rack", "0x10", "0x10"},
	} {
		if got := flattenText(t, c.name+": "+c.text)[c.name]; got != c.want {
			t.Errorf("%s: %s was read as %q, want %q", c.name, c.text, got, c.want)
		}
	}
}

func TestYAMLScalarsRetainTheirText(t *testing.T) {
	const text = `
admin:
  token: 007
password: &secret 1.50
alias: *secret
users: [0x10, 1e3, 2027-01-04]
unset:
empty: {}
`
	got := flattenText(t, text)

	want := map[string]string{
		"admin.token": "007",
		"password":    "1.50",
		"alias":       "1.50",
		"users":       "0x10,1e3,2027-01-04",
		"unset":       "",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got settings %q, want %q", got, want)
	}
}

func TestYAMLListsUseTheSeparatorOfTheSetting(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"listeners", "[a, b]", "a,b"},
		{"super.users", "[User:admin, User:ops]", "User:admin;User:ops"},
		{"super.users", "\n- User:CN=bob,O=Acme\n- User:CN=eve,O=Acme", "User:CN=bob,O=Acme;User:CN=eve,O=Acme"},
		{"super.users", "[User:CN=bob,OU=a:b,O=Acme, User:ops]", "User:CN=bob,OU=a:b,O=Acme;User:ops"},
		{"super.users", "[]", ""},
		{"ssl.truststore.certificates", "[a, b]", "a\nb"},
		{"listener.name.a.ssl.keystore.certificate.chain", "[a, b]", "a\nb"},
		{"listener.name.a.plain.sasl.jaas.config", "[a;, b;]", "a;\nb;"},

		// Validation rejects the items without a type.
		{"super.users", "[User:admin, ops]", "User:admin;ops"},
		{"super.users", "[User:admin, CN=ops]", "User:admin;CN=ops"},
	} {
		if got := flattenText(t, c.name+": "+c.text)[c.name]; got != c.want {
			t.Errorf("%s: %s was read as %q, want %q", c.name, c.text, got, c.want)
		}
	}
}
