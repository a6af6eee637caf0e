package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// TestTokens has a cluster of its own, with users.
func TestTokens(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("alice:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Listener("SASL_PLAINTEXT"), troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
		troupetest.Setting("sasl.plain.users.file", users), troupetest.Setting(configdef.TokenSecret, "secret"))}
	s.expects(expect{line: "token create", err: "log in by SASL", code: 1})
	s.login = []string{"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=alice", "-X", "sasl.password=secret"}
	s.expects(
		expect{line: "token create --renewer scheduler --max-life 1h", out: "ID SECRET OWNER EXPIRES ENDS"},
		expect{line: "token list", out: "User:alice User:alice User:scheduler"},
		expect{line: "token list --owner bob --format json", out: "[]"},
		expect{line: "token list --secrets", out: "ID SECRET"},
		expect{line: "token renew nothing", err: "there is no such token", code: 1},
	)
	var all []struct{ ID string }
	if err := json.Unmarshal([]byte(s.types("", "token", "list", "--format", "json").out), &all); err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	s.expects(
		expect{line: "token renew " + all[0].ID + " --for 10m", out: "expires 2"},
		expect{line: "token expire " + all[0].ID, out: "would end", err: "this is the plan", code: 1},
		expect{line: "token expire --yes " + all[0].ID, out: "ended"},
		expect{line: "token list --format json", out: "[]"},
	)
	ofOthers(s)
	loggedIn(s)
}

// ofOthers: tokens go with their user, and those of who is no user of SCRAM by their owner's name.
func ofOthers(s shell) {
	s.t.Helper()
	s.expects(
		expect{line: "user create frank", in: "secret\n"},
		expect{line: "token create --owner frank"},
		expect{line: "token create --owner robot --renewer frank"},
		expect{line: "user delete frank", out: "would end", err: "this is the plan", code: 1},
		expect{line: "token list", out: "User:frank User:alice"},
		expect{line: "user delete frank --yes", out: "ended"},
		expect{line: "token expire", err: "--owner", code: 2},
		expect{line: "token expire --owner frank --yes --format json", out: "[]"},
		expect{line: "token expire --owner robot", out: "would end", err: "this is the plan", code: 1},
		expect{line: "token expire --owner robot --yes", out: "ended"},
		expect{line: "token list --format json", out: "[]"},
	)
	nobody := shell{t: s.t, cluster: s.cluster}
	nobody.expects(
		expect{line: "user create frank", in: "secret\n"},
		expect{line: "user delete frank --yes", out: "frank deleted", err: "troupe token expire --owner"},
	)
}

// loggedIn has commands log in by a token, which may do what its owner may.
func loggedIn(s shell) {
	s.t.Helper()
	var made []struct{ ID, Secret string }
	if err := json.Unmarshal([]byte(s.types("", "token", "create", "--format", "json").out), &made); err != nil || len(made) != 1 {
		s.t.Fatal(made, err)
	}
	by := shell{t: s.t, cluster: s.cluster, login: []string{"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.username=" + made[0].ID, "-X", "sasl.password=" + made[0].Secret}}
	by.expects(expect{line: "topic create by-nobody", err: "SASL_AUTHENTICATION_FAILED", code: 1})
	by.login = append(by.login, "-X", "sasl.tokenauth=true")
	by.expects(
		expect{line: "topic create by-token", out: "by-token"},
		expect{line: "token create", err: "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", code: 1},
	)
	java := `sasl.jaas.config=ScramLoginModule required username="` + made[0].ID + `" password="` + made[0].Secret + `" tokenauth="true";`
	by.login = []string{"--command-property", "security.protocol=SASL_PLAINTEXT", "--command-property", "sasl.mechanism=SCRAM-SHA-512", "--command-property", java}
	by.expects(expect{line: "kafka-topics --list", out: "by-token"})
}
