package broker_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// postLocally sends a POST request as a local proxy without forwarding headers would, and returns
// the status.
func postLocally(t *testing.T, b *broker.Broker, user, password, path string) int {
	t.Helper()
	status, _ := getWithRequest(t, b, path, func(r *http.Request) {
		r.Method = http.MethodPost
		if user != "" {
			r.SetBasicAuth(user, password)
		}
	})
	return status
}

func TestSecuredNodeGrantsNoChangesForLocalAddress(t *testing.T) {
	const adminPath = "/admin/maintenance" // lacks its parameters, so an authorized request gets status 400
	addLocalListener := func(c *broker.Config) {
		c.Listeners = append(c.Listeners, broker.Listener{Name: "PLAINTEXT", Listen: "127.0.0.1:0"})
		c.Listeners[0].AdvertisedHost = ""
	}
	removeAuthorizer := func(c *broker.Config) {
		delete(c.Settings, "authorizer.class.name")
		delete(c.Settings, "super.users")
	}
	allowAnonymous := func(c *broker.Config) { c.AllowAnonymousHTTP = true }
	trustAnonymous := func(c *broker.Config) { c.Settings["super.users"] = "User:admin;User:ANONYMOUS" }
	localAlter := metadata.ACL{
		Kind: 4, Pattern: 3, Name: "kafka-cluster", Principal: "User:ANONYMOUS", Host: "127.0.0.1",
		Operation: 7, Permission: 3,
	}

	type changes = []func(*broker.Config)
	for name, c := range map[string]struct {
		changes changes
		acl     *metadata.ACL
		user    string
	}{
		"user without an authorizer":      {changes: changes{removeAuthorizer}, user: "alice"},
		"anonymous without an authorizer": {changes: changes{removeAuthorizer, addLocalListener}},
		"anonymous super user":            {changes: changes{trustAnonymous, addLocalListener}},
		"ACL for the loopback address":    {changes: changes{allowAnonymous, addLocalListener}, acl: &localAlter},
	} {
		t.Run(name, func(t *testing.T) {
			var dir string
			b, options := startSecuredBroker(t, append(c.changes, func(c *broker.Config) { dir = c.DataDir })...)
			newSuperUserClient(t, options, "t") // waits for the initial users
			if c.acl != nil {
				command := metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{*c.acl}}}
				if result, err := hooks.Node(b).Submit(polltest.Context(t), command); err != nil || result.Err != nil {
					t.Fatal(err, result.Err)
				}
			}
			token, err := os.ReadFile(filepath.Join(dir, httpauth.LocalTokenFile))
			if err != nil {
				t.Fatal(err)
			}

			if got := postLocally(t, b, c.user, "secret", adminPath); got != http.StatusUnauthorized {
				t.Errorf("admin API: got status %d, want 401", got)
			}
			if got := postLocally(t, b, "admin.token", strings.TrimSpace(string(token)), adminPath); got != 400 {
				t.Errorf("admin API with the local token: got status %d, want 400", got)
			}
		})
	}
}

func TestSecuredConsoleGrantsNoChangesForLocalAddress(t *testing.T) {
	b, _ := startSecuredBroker(t, func(c *broker.Config) {
		c.Listeners = append(c.Listeners, broker.Listener{Name: "PLAINTEXT", Listen: "127.0.0.1:0"})
		c.Listeners[0].AdvertisedHost = ""
		c.Settings["super.users"] = "User:admin;User:ANONYMOUS"
	})

	fields := url.Values{"name": {"proxied"}, "partitions": {"1"}}
	status, _ := submitForm(t, b, "", "/console/new-topic", fields, nil)

	isCreated := hooks.Node(b).Image().Topics["proxied"] != nil
	if status != http.StatusUnauthorized || isCreated {
		t.Errorf("got status %d and created = %t, want 401 and no topic", status, isCreated)
	}
}
