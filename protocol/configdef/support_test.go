package configdef

import (
	"net/netip"
	"testing"
)

func TestSettingNamesAreUnique(t *testing.T) {
	for _, table := range [][]Setting{BrokerSettings, TopicSettings, GroupSettings} {
		seen := make(map[string]bool)
		for _, s := range table {
			if seen[s.Name] {
				t.Errorf("%s is defined twice", s.Name)
			}
			seen[s.Name] = true
		}
	}
}

func TestParseBrokerAcceptsOnlySupportedValues(t *testing.T) {
	const handler = "listener.name.a.oauthbearer.sasl.server.callback.handler.class"
	for _, c := range []struct {
		name, value string
		want        bool
	}{
		{handler, "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler", true},
		{handler, "com.example.Handler", false},
		{"listener.name.a.principal.builder.class", "com.example.Builder", false},
		{"listener.name.a.plain.ssl.client.auth", "required", false},
		{"listener.name.a.plain.sasl.oauthbearer.expected.issuer", "idp", false},
		{"listener.name.a.sasl.scram.bootstrap.users.file", "users", false},
		{"listener.name.a.max.connections", "1", true},
		{"listener.name.a.max.connections.per.ip", "1", false},
		{"listener.name.a.max.connection.creation.rate", "0", false},
		{"listener.name.A.ssl.client.auth", "required", false},
		{"log.cleaner.enable", "TRUE", true},
		{"log.cleaner.enable", "false", false},
		{"group.min.session.timeout.ms", "0", true},
		{"group." + RackTags, "", true},
		{"group." + RackTags, "zone,,cluster", false},
		{"group." + RackTags, "zone, zone", false},
		{"topic.policy.name.pattern", "(", false},
		{"process.roles", "broker", true},
		{"process.roles", "controller", false},
		{RebalanceProtocols, "consumer", false},
		{RebalanceProtocols, "classic,other", false},
		{"metadata.log.dir", "/metadata", false},
		{"transaction.state.log.min.isr", "1", true},
		{"transaction.state.log.min.isr", "3", false},
		{"compression.gzip.level", "10", false},
		{"max.connections", "0", false},
		{"max.connections.per.ip", "0", false},
		{"listener.name.public.proxy.protocol.addresses", "10.0.0.1, 10.1.0.0/16, 2001:db8::/32", true},
		{"listener.name.public.proxy.protocol.addresses", "proxy.example.com", false},
		{"listener.name.public.proxy.protocol.addresses", "::ffff:10.0.0.0/104", false},
		{"max.connections.per.ip.overrides", "example.com:1", false},
		{"max.connections.per.ip.overrides", "10.0.0.1", false},
		{"max.connections.per.ip.overrides", "10.0.0.1:-1", false},
	} {
		if _, err := ParseBroker(map[string]string{c.name: c.value}); (err == nil) != c.want {
			t.Errorf("%s=%s: got error %v, want accepted = %t", c.name, c.value, err, c.want)
		}
	}
}

func TestAddressLimit(t *testing.T) {
	values, err := ParseBroker(map[string]string{
		perAddressLimit: "7", perAddressOverrides: "10.0.0.1 : 0, [0:0::1]:2, ::1:5:3",
	})
	if err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]int{"10.0.0.1": 0, "::ffff:10.0.0.1": 0, "10.0.0.11": 7, "::1": 2, "::1:5": 3} {
		got := AddressLimit(func(name string) Value { return values[name] }, netip.MustParseAddr(from))
		if got != want {
			t.Errorf("%s: got %d, want %d", from, got, want)
		}
	}
}
