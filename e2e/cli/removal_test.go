package cli

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

func TestRemovalWithoutMatchFails(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS"))}
	s.checkCommands(
		expect{line: "topic create orders --set retention.ms=-1 --set max.message.bytes=1000"},
		expect{line: "topic create other"},
		expect{line: "acl create --allow alice --operation read --topic orders"},
		expect{line: "quota alter --user alice --set producer_byte_rate=1KiB"},
		expect{line: "config alter group billing --set share.delivery.count.limit=3"},
		expect{line: "config alter broker 1 --set message.max.bytes=1000"},
		expect{line: "config alter client-metrics shop --set metrics=a.,b."},
	)

	for _, c := range []struct{ wrong, right string }{
		{"acl delete --allow alcie --yes", ""},
		{"acl delete --deny alice --yes", ""},
		{"acl delete --allow alice --topic ordres --yes", "acl delete --allow alice --operation read,write --yes"},
		{"quota alter --user alice --unset consumer_byte_rate", ""},
		{"quota alter --user alcie --unset producer_byte_rate", "quota alter --user alice --unset producer_byte_rate"},
		{"topic alter other --unset retention.ms --yes", "topic alter orders --unset retention.ms --yes"},
		{"topic alter other --unset max.message.bytes", "topic alter orders --unset max.message.bytes"},
		{"config alter broker all --unset message.max.bytes", "config alter broker 1 --unset message.max.bytes"},
		{"config alter client-metrics shop --set metrics-=c.", "config alter client-metrics shop --set metrics-=b."},
		{"config alter client-metrics shpo --unset metrics", "config alter client-metrics shop --unset metrics"},
		{
			"config alter group biling --unset share.delivery.count.limit",
			"config alter group billing --unset share.delivery.count.limit",
		},
	} {
		s.checkCommands(
			expect{line: c.wrong, err: "--if-exists", code: 1},
			expect{line: c.wrong + " --dry-run", err: "--if-exists", code: 1},
			expect{line: c.wrong + " --if-exists"},
		)
		if c.right != "" {
			s.checkCommands(
				expect{line: c.right + " --dry-run"},
				expect{line: c.right},
				expect{line: c.right, err: "--if-exists", code: 1},
			)
		}
	}

	// One name that matches does not excuse the others, and a rejected change has no effect.
	s.checkCommands(
		expect{line: "acl create --allow alice --operation read --topic orders"},
		expect{line: "acl delete --allow alice,bbo --yes", out: "User:alice", err: "User:bbo", code: 1},
		expect{
			line: "quota alter --user alcie --set consumer_byte_rate=1 --unset producer_byte_rate",
			err:  "nothing was changed", code: 1,
		},
		expect{line: "quota list --format json", out: "[]"},
	)
}
