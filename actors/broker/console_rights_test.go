package broker_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
)

// superUser is a client of a locked node, once that has its first users, and has made some topics.
func superUser(t *testing.T, options []kgo.Opt, topics ...string) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	for err = kerr.SaslAuthenticationFailed; errors.Is(err, kerr.SaslAuthenticationFailed); {
		_, err = kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, topics...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// from asks for a page over TLS as a user at an address of loopback, with headers (name, value).
func from(t *testing.T, b *broker.Broker, host, user, path string, header ...string) (int, string) {
	t.Helper()
	url := "https://" + b.Addresses().HTTP + path
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth(user, "secret")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	there := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	answer, err := (&http.Transport{
		DialContext: there.DialContext, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(page)
}

// The console asks from the node's address, and gives nobody more than they have from their own.
func TestTheConsoleKeepsToTheHostsOfACLs(t *testing.T) {
	b, options := locked(t, func(c *broker.Config) { c.HTTPS = true })
	client := superUser(t, options, "hers")
	write(t, client, &kgo.Record{Topic: "hers", Value: []byte("for alice")})
	given := func(rule *kadm.ACLBuilder) {
		t.Helper()
		made, err := kadm.NewClient(client).CreateACLs(t.Context(), rule.Topics("hers").Operations(kadm.OpRead))
		if err != nil || made[0].Err != nil {
			t.Fatal(made, err)
		}
	}
	reads := func(want bool, host, user string, header ...string) {
		t.Helper()
		code, page := from(t, b, host, user, "/console/topics/hers/messages", header...)
		refused := code == http.StatusForbidden && strings.Contains(page, "troupe consume")
		if shown := strings.Contains(page, "for alice"); shown != want || refused == want {
			t.Errorf("%s from %s %q: %d, and the record is shown: %t", user, host, header, code, shown)
		}
	}

	given(kadm.NewACLs().Allow("User:alice").AllowHosts("127.0.0.1"))
	reads(true, "127.0.0.1", "alice")
	reads(false, "127.0.0.9", "alice")
	reads(false, "127.0.0.1", "alice", "X-Forwarded-For", "127.0.0.1")

	given(kadm.NewACLs().Allow("User:alice").AllowHosts("*"))
	reads(true, "127.0.0.9", "alice")
	reads(true, "127.0.0.1", "alice", "X-Forwarded-For", "192.0.2.1")

	given(kadm.NewACLs().Deny("User:*").DenyHosts("127.0.0.9"))
	reads(false, "127.0.0.9", "alice")
	reads(false, "127.0.0.8", "alice", "X-Forwarded-For", "192.0.2.1")
	reads(true, "127.0.0.8", "alice")
	reads(true, "127.0.0.9", "admin")
}
