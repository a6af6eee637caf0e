package mirror

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A copied setting passes the same validation as a client's change.
func TestMirrorDoesNotCompactTieredTopic(t *testing.T) {
	t.Parallel()
	a := startSite(t, troupetest.Nodes(1), troupetest.Topic("t", 1))
	b := startSite(t, troupetest.Nodes(1), troupetest.Setting("object.store.url", "file://"+t.TempDir()))
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	set := func(s *site, name, value string) {
		results, err := s.admin.AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, "t")
		s.check(err)
		s.check(results[0].Err)
	}
	set(b, "remote.storage.enable", "true")
	set(a, "cleanup.policy", "compact")
	b.awaitStatus("the setting is rejected or applied", func(s mirror.Status) bool {
		return b.topic("t").Configs["cleanup.policy"] != "delete" ||
			strings.Contains(fmt.Sprint(s.Sync), "only supports topics with cleanup.policy=delete")
	})
	b.check(expect(b.topic("t").Configs["cleanup.policy"], "delete"))
}
