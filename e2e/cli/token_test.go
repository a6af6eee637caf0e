package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// TestTokens uses a separate cluster with SASL users.
func TestTokens(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("alice:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := shell{
		t: t,
		cluster: inprocess.Start(t, troupetest.Listener("SASL_PLAINTEXT"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
			troupetest.Setting("sasl.plain.users.file", users), troupetest.Setting(configdef.TokenSecret, "secret")),
	}
	s.checkCommands(expect{line: "token create", err: "authenticate with SASL", code: 1})
	s.login = []string{
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=alice", "-X",
		"sasl.password=secret",
	}
	s.checkCommands(
		expect{line: "token create --renewer scheduler --max-lifetime 1h", out: "ID SECRET OWNER EXPIRES MAX-EXPIRY"},
		expect{line: "token list", out: "User:alice User:alice User:scheduler"},
		expect{line: "token list --owner bob --format json", out: "[]"},
		expect{line: "token list --secrets", out: "ID SECRET"},
		expect{line: "token renew nothing", err: "token not found", code: 1},
	)
	var all []struct{ ID string }
	if err := json.Unmarshal([]byte(s.run("", "token", "list", "--format", "json").out), &all); err != nil ||
		len(all) != 1 {
		t.Fatal(all, err)
	}
	s.checkCommands(
		expect{line: "token renew " + all[0].ID + " --for 10m", out: "expires 2"},
		expect{line: "token expire " + all[0].ID, out: "would be expired", err: "rerun with --yes", code: 1},
		expect{line: "token expire --yes " + all[0].ID, out: "expired"},
		expect{line: "token list --format json", out: "[]"},
	)
	testTokensOfOtherUsers(s)
	testTokenAuthentication(s)
}

// testTokensOfOtherUsers checks that deleting a user expires their tokens, and that --owner expires
// the tokens of non-SCRAM principals.
func testTokensOfOtherUsers(s shell) {
	s.t.Helper()
	s.checkCommands(
		expect{line: "user set-password frank", in: "secret\n"},
		expect{line: "token create --owner frank"},
		expect{line: "user set-password frank", in: "other\n", err: "to end them, run `troupe user delete"},
		expect{line: "token create --owner robot --renewer frank"},
		expect{line: "user delete frank", out: "would be expired", err: "rerun with --yes", code: 1},
		expect{line: "token list", out: "User:frank User:alice"},
		expect{line: "user delete frank --yes", out: "frank deleted"},
		expect{line: "token expire", err: "--owner", code: 2},
		expect{line: "token expire --owner frank --yes --format json", out: "[]", err: "found no token", code: 1},
		expect{line: "token expire --owner robot", out: "would be expired", err: "rerun with --yes", code: 1},
		expect{line: "token expire --owner robto --dry-run", err: "found no token of User:robto", code: 1},
		expect{line: "token expire --owner robot,robto --yes", out: "expired", err: "User:robto", code: 1},
		expect{line: "token expire --owner robot --if-exists --yes"},
		expect{line: "token expire nothing --yes", err: "token not found", code: 1},
		expect{line: "token expire nothing --if-exists --yes", out: "not found"},
		expect{line: "token list --format json", out: "[]"},
	)
	s.checkCommands(
		expect{line: "user create alice", in: "secret\n"},
		expect{line: "user delete alice --yes", err: "log in as another user", code: 1},
	)
	anonymous := shell{t: s.t, cluster: s.cluster}
	anonymous.checkCommands(
		expect{line: "user set-password frank", in: "secret\n"},
		expect{line: "user delete frank --yes", out: "frank deleted", err: "troupe token expire --owner"},
	)
}

// testTokenAuthentication runs commands with a delegation token, which has its owner's permissions.
func testTokenAuthentication(s shell) {
	s.t.Helper()
	var created []struct{ ID, Secret string }
	if err := json.Unmarshal([]byte(s.run("", "token", "create", "--format", "json").out), &created); err != nil ||
		len(created) != 1 {
		s.t.Fatal(created, err)
	}
	tokenShell := shell{
		t:       s.t,
		cluster: s.cluster,
		login: []string{
			"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.username=" + created[0].ID, "-X",
			"sasl.password=" + created[0].Secret,
		},
	}
	tokenShell.checkCommands(expect{line: "topic create by-nobody", err: "SASL_AUTHENTICATION_FAILED", code: 1})
	tokenShell.login = append(tokenShell.login, "-X", "sasl.tokenauth=true")
	tokenShell.checkCommands(
		expect{line: "topic create by-token", out: "by-token"},
		expect{line: "token create", err: "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", code: 1},
	)
	java := `sasl.jaas.config=ScramLoginModule required username="` + created[0].ID + `" password="` +
		created[0].Secret + `" tokenauth="true";`
	tokenShell.login = []string{
		"--command-property", "security.protocol=SASL_PLAINTEXT", "--command-property", "sasl.mechanism=SCRAM-SHA-512",
		"--command-property", java,
	}
	tokenShell.checkCommands(expect{line: "kafka-topics --list", out: "by-token"})
}
