package bundle

import (
	"strings"
	"testing"
)

// Redact removes all sensitive names and uses the same pseudonyms in every file.
func TestRedactReplacesNamesConsistently(t *testing.T) {
	files := []File{
		{"metrics", []byte(`end_offset{topic="orders",partition="3"} 7
lag{group="bill \"ing\"",topic="orders.eu",partition="0"} 1
used{user="alice",client_id="shop",ip=""} 2
internal{topic="__meta",partition="0"} 0
`)},
		{"status", []byte(
			`{"kafka": "b1.example.com:9092", "problems": [{"partition": "orders-12", "reason": "node 2 at b1.example.com has no replica of orders-12; 10.1.2.3:9095 is unreachable, 127.0.0.1 is not"}]}`)},
	}
	Redact(files)
	all := string(files[0].Text) + string(files[1].Text)
	for _, name := range []string{"orders", "ing", "alice", "shop", "example", "10.1.2.3"} {
		if strings.Contains(strings.NewReplacer("partition", "", "missing", "").Replace(all), name) {
			t.Errorf("%s was not redacted:\n%s", name, all)
		}
	}
	for _, want := range []string{
		`topic="topic1",partition="3"`, `"partition": "topic1-12"`, "replica of topic1-12", `"kafka": "host1:9092"`,
		"at host1 has", `__meta`, "127.0.0.1",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("output does not contain %s:\n%s", want, all)
		}
	}
}

// Redact also removes the host and user names in the node configuration.
func TestRedactConfig(t *testing.T) {
	files := []File{
		{"status.json",
			[]byte(`{"reason": "b3 and 2001:db8::7 are unreachable since 14:27:18, as boss reported", "Rack": "cellar"}`)},
		{"config.yaml", []byte(`advertised.listeners: "PLAINTEXT://127.0.0.1:9092,SASL://b1.shop.corp:9093"
join: "b2.shop.corp:9093,b3:9093"
control.listen: "[2001:db8::7]:9093"
sasl.oauthbearer.jwks.endpoint.url: "https://idp.shop.corp/keys"
super.users: "User:boss;User:CN=chief,O=Corp"
`)},
	}
	Redact(files)
	all := string(files[0].Text) + string(files[1].Text)
	for _, name := range []string{"corp", "b3", "2001", "boss", "chief", "Corp", "cellar"} {
		if strings.Contains(all, name) {
			t.Errorf("%s was not redacted:\n%s", name, all)
		}
	}
	for _, want := range []string{
		`"PLAINTEXT://127.0.0.1:9092,SASL://host`, `:9093"`, "14:27:18", "/keys", `super.users: "user1;user2"`,
		"as user1 reported",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("output does not contain %s:\n%s", want, all)
		}
	}
}
