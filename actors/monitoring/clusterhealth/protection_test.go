package clusterhealth

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestIncompleteProtectionIsReportedWithCommand(t *testing.T) {
	c := newTestCluster(t)
	expect := func(command string) {
		t.Helper()
		got := c.problems()
		if len(got) != 1 || !strings.HasPrefix(got[0], "protection-incomplete") || !strings.HasSuffix(got[0], command) {
			t.Errorf("got problems %q, want one that ends with %q", got, command)
		}
	}

	configs := map[string]string{configdef.DeletionProtection: "true", "cleanup.policy": "delete", "retention.ms": "-1"}
	c.Image.Topics["t"].Configs = configs
	expect("troupe topic alter t --set troupe.deletion.protection=true")
	if !c.Assess().Healthy {
		t.Error("the cluster is unhealthy")
	}

	c.Image.Topics["-a"] = &metadata.Topic{Name: "-a", Configs: configs}
	expect("troupe topic alter --set troupe.deletion.protection=true -- -a t")

	configs["retention.bytes"] = "-1"
	checkLines(t, c.problems())
}
