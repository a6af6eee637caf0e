package cli

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

func TestACLsKeepDistinguishedNamesWhole(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS"))}

	for value, want := range map[string][]string{
		"User:CN=bob,OU=Sales,O=Acme":   {"User:CN=bob,OU=Sales,O=Acme"},
		`CN=Smith\, \"J\",O=Acme`:       {`User:CN=Smith\, \"J\",O=Acme`},
		"alice,bob":                     {"User:alice", "User:bob"},
		"alice,CN=bob,O=Acme,carol":     {"User:alice", "User:CN=bob,O=Acme", "User:carol"},
		"User:CN=a,O=Acme,User:CN=b":    {"User:CN=a,O=Acme", "User:CN=b"},
		`"CN=a,O=Acme","CN=b,O=Acme",c`: {"User:CN=a,O=Acme", "User:CN=b,O=Acme", "User:c"},
	} {
		slices.Sort(want)
		for _, command := range [][]string{{"acl", "create"}, {"acl", "delete", "--yes"}} {
			result := s.run("", append(command, "--deny", value, "--operation=all", "--topic=t", "--format=json")...)

			var rows []struct{ Principal string }
			if err := json.Unmarshal([]byte(result.out), &rows); err != nil {
				t.Errorf("%v --deny %s: %v in %+v", command, value, err, result)
			}
			var got []string
			for _, row := range rows {
				got = append(got, row.Principal)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%v --deny %s: got principals %q, want %q", command, value, got, want)
			}
		}
	}

	apply := applyStdin + "--allow access-loss"
	file := func(names string) string { return "acls: [{deny: [" + names + "], operations: [all], topics: [t]}]" }
	s.checkCommands(
		expect{line: apply, in: file("User:CN=bob,OU=Sales,O=Acme"), err: "put quotes around", code: 2},
		expect{line: apply, in: file(`"CN=bob","O=Acme"`), err: "put quotes around", code: 2}, // as Helm renders it
		expect{line: apply, in: file(`CN=Smith\, John`), err: "put quotes around", code: 2},
		expect{line: apply, in: file(`"User:CN=bob, O=Acme"`), err: "RFC 2253", code: 1},
		expect{line: "acl create --deny 'User:CN=bob, O=Acme' --operation all --topic t", err: "RFC 2253", code: 2},
		expect{line: apply, in: file(`"CN=a,O=Acme", "O=Acme,CN=b"`), out: "User:CN=a,O=Acme"},
		expect{line: apply, in: file("CN=a, CN=b, User:UID=c"), out: "User:UID=c"},
	)
}
