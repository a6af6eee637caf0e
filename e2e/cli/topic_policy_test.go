package cli

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

func TestProduceNamesViolatedTopicPolicy(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	c := inprocess.Start(t, troupetest.Setting("topic.policy.name.pattern", "orders-.+"))
	shell{t: t, cluster: c}.checkCommands(expect{
		line: "produce other", in: "a\n", code: 1,
		err: `cannot be created automatically: topic "other" violates topic.policy.name.pattern`,
	})
}
