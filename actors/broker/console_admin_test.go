package broker_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Administrative forms require confirmation and the user's own permissions. e2e/console checks their effects.
func TestConsoleAdminFormsRequireConfirmationAndACLs(t *testing.T) {
	b, options := startSecuredBroker(t)
	newSuperUserClient(t, options, "orders")
	const acl = "principal=User:alice&host=*&permission=allow&resource=topic&name=orders&pattern=literal&operation="
	expect := func(user, path, form string, want int) {
		t.Helper()
		fields, err := url.ParseQuery(form)
		if err != nil {
			t.Fatal(err)
		}

		// Take the token from a page that every user can load, and the bindings from the form itself.
		_, page := getAsUser(t, b, "admin", "secret", "/console/"+path)
		fields["topic_id"] = hiddenFields(page)["topic_id"]
		if strings.HasSuffix(path, "settings") {
			preview := openForm(t, b, "admin", "/console/"+path).submit(form, http.StatusOK)
			fields["previewed"] = preview.fields["previewed"]
		}
		got, _ := submitForm(t, b, user, "/console/logout", fields, func(r *http.Request) {
			r.URL, _ = r.URL.Parse(path)
		})
		if got != want {
			t.Errorf("%s submitted %q to %s: got status %d, want %d", user, form, path, got, want)
		}
	}
	for _, c := range []struct{ path, form, confirm string }{
		{"access/new-acl", acl + "read", ""},
		{"topics/orders/settings", "retention.ms=1", "on"},
		{"topics/orders/settings", "original_retention.ms=1&retention.bytes=1000", "on"},
		{"topics/orders/add-partitions", "total=5", "on"},
		{"topics/orders/delete", "", "orders"},
		{"access/delete-acl?" + acl + "read", "", "on"},
		{"access/new-user", "name=bob&password=a&repeat=a", ""},
		{"access/password?name=bob", "password=b&repeat=b", "on"},
		{"access/delete-user?name=bob", "", "bob"},
		{"quotas/new", "user=<default>&producer_byte_rate=1000", ""},
		{"quotas/edit?default=user", "original_producer_byte_rate=1000", "on"},
	} {
		if !strings.HasPrefix(c.path, "topics/") {
			if got, _ := getAsUser(t, b, "alice", "secret", "/console/"+c.path); got != http.StatusForbidden {
				t.Errorf("alice opened %s: got status %d, want %d", c.path, got, http.StatusForbidden)
			}
		}
		expect("alice", c.path, c.form+"&confirm="+c.confirm, http.StatusForbidden)
		if c.confirm != "" {
			expect("admin", c.path, c.form, http.StatusBadRequest)
		}
		expect("admin", c.path, c.form+"&confirm="+c.confirm, http.StatusSeeOther)
	}
	expect("admin", "access/new-user", "name=User:dan&password=a&repeat=a", http.StatusBadRequest)
	expect("admin", "access/new-user", "name=alice&password=a&repeat=a", http.StatusBadRequest)
	expect("admin", "access/delete-acl?"+acl+"read", "confirm=on", http.StatusNotFound)
	expect("admin", "access/delete-acl?"+acl+"any", "confirm=on", http.StatusBadRequest)
	expect("alice", "group/delete?name=g", "confirm=g", http.StatusForbidden)
	expect("alice", "logout", "", http.StatusUnauthorized)
}

func TestConsoleRevokesTokensOfDeletedUser(t *testing.T) {
	b, options := startSecuredBroker(t, func(c *broker.Config) { c.Settings[configdef.TokenSecret] = "key" })
	admin := kadm.NewClient(newSuperUserClient(t, options, "orders"))
	alice := kadm.Principal{Type: "User", Name: "alice"}
	for _, token := range []kadm.CreateDelegationToken{{Owner: &alice}, {Renewers: []kadm.Principal{alice}}} {
		if _, err := admin.CreateDelegationToken(t.Context(), token); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]int{"admin": http.StatusBadRequest, "alice": http.StatusSeeOther} {
		fields := url.Values{"name": {name}, "confirm": {name}}
		if got, _ := submitForm(t, b, "admin", "/console/access/delete-user", fields, nil); got != want {
			t.Errorf("deleting %s: got status %d, want %d", name, got, want)
		}
	}
	tokens, err := admin.DescribeDelegationTokens(t.Context())
	if err != nil || len(tokens) != 1 || tokens[0].Owner == alice {
		t.Errorf("got tokens %v and error %v, want only the token that alice could renew", tokens, err)
	}
}

func TestConsoleLinksTopicsAndGroups(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "orders", 1, nil)
	createTopic(t, client, "unread", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"})
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 1, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	checkContains(t, getPage(t, b, "/console/topics/orders"), `href="../group?name=billing"`, `<td class="n">2</tr>`)
	checkContains(t, getPage(t, b, "/console/topics/unread"), "No groups found")
	checkContains(t, getPage(t, b, "/console/group?name=billing"), `href="./topics/orders"`)
}

func TestConsoleAccessPageWithoutAuthorizer(t *testing.T) {
	b, _ := startConsoleBroker(t)
	page := getPage(t, b, "/console/access")
	checkContains(t, page, "Authorization is disabled", "New user")
	if strings.Contains(page, "SECURITY_DISABLED") || strings.Contains(page, "New ACL") {
		t.Errorf("page shows an error or offers to create an ACL:\n%s", page)
	}
}

func TestConsoleSettingsEditorShowsEffectiveDefault(t *testing.T) {
	b, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{"log.retention.hours": "2"}
	})
	createTopic(t, client, "orders", 1, map[string]*string{"retention.ms": new("86400000")})
	checkContains(t, getPage(t, b, "/console/topics/orders/settings"),
		"Record retention time", "Current: 1 day (86400000)", "Default: 2 hours (7200000)")
}
