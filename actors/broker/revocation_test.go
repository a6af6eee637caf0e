package broker_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startBrokerWithUsersFile is like startSecuredBroker, but also defines alice in a PLAIN users
// file. writeUsers replaces that file's content.
func startBrokerWithUsersFile(t *testing.T) (b *broker.Broker, writeUsers func(string)) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "plain-users")
	writeUsers = func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeUsers("alice:secret\n")

	b, options := startSecuredBroker(t, func(c *broker.Config) { c.Settings["sasl.plain.users.file"] = file })
	newSuperUserClient(t, options, "orders")
	return b, writeUsers
}

func TestConsoleReportsRemainingPlainPassword(t *testing.T) {
	b, writeUsers := startBrokerWithUsersFile(t)
	for _, action := range []string{"password", "delete-user"} {
		page := openForm(t, b, "admin", "/console/access/"+action+"?name=alice").
			submit("password=other&repeat=other&confirm=alice", http.StatusConflict)
		checkContains(t, page.text, "the SCRAM password was", "plain-users on node 1")
	}
	if _, exists := hooks.Node(b).Image().UserEpoch("alice"); exists {
		t.Error("alice still has a SCRAM credential")
	}

	writeUsers("")
	hooks.Node(b).Security().ReloadUsers()
	if code, _ := getAsUser(t, b, "alice", "secret", "/console/topics"); code != http.StatusUnauthorized {
		t.Errorf("got status %d for the removed user, want 401", code)
	}
}

func TestInvalidUsersFileIsReported(t *testing.T) {
	b, writeUsers := startBrokerWithUsersFile(t)
	n := hooks.Node(b)
	isReported := func() bool {
		return slices.ContainsFunc(n.Health(t.Context()).Problems, func(p clusterhealth.Problem) bool {
			return p.Kind == clusterhealth.UsersFileInvalid && p.Node == 1 && strings.Contains(p.Reason, "line 2")
		})
	}

	writeUsers("bob:secret\nalice:\n")
	n.Security().ReloadUsers()
	polltest.Until(t, "the status reports the line", isReported)

	writeUsers("bob:secret\n")
	n.Security().ReloadUsers()
	polltest.Until(t, "the problem ends", func() bool { return !isReported() })
}

func TestRestartRevokesAdminAndLocalTokens(t *testing.T) {
	store, dir := memory.New(), t.TempDir()
	start := func(adminToken string) *broker.Broker {
		return startSingleBroker(t, store, func(c *broker.Config) { c.DataDir, c.AdminToken = dir, adminToken })
	}
	check := func(b *broker.Broker, want int, tokens ...string) {
		t.Helper()
		for _, token := range tokens {
			authorize := func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
			if got, _ := getWithRequest(t, b, "/metrics", authorize); got != want {
				t.Errorf("token %s: got status %d, want %d", token, got, want)
			}
		}
	}

	b := start("first")
	text, err := os.ReadFile(filepath.Join(dir, "admin.token"))
	if err != nil {
		t.Fatal(err)
	}
	local := strings.TrimSpace(string(text))
	check(b, http.StatusOK, "first", local)
	stopBrokers(t, b)

	b = start("second")
	defer stopBrokers(t, b)
	check(b, http.StatusOK, "second")
	check(b, http.StatusUnauthorized, "first", local)
}
