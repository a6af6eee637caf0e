package offsite

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func (s *mirrorSite) setTopicConfig(topic, name, value string) {
	s.t.Helper()
	change := &adminclient.TopicChange{Topic: topic, Configs: []kadm.AlterConfig{{Name: name, Value: &value}}}
	s.check(adminclient.New(s.Client()).AlterTopics(s.ctx, false, change))
	s.check(change.Err)
	inprocess.AwaitMetadata(s.t, s.Cluster)
}

func TestMirrorRespectsDeletionProtection(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, troupetest.Nodes(1), troupetest.Topic("other", 1), troupetest.Topic("t", 1))
	b := startMirrorSite(t, troupetest.Nodes(1))
	a.produce(a.Client(), "t", "old")
	b.mirrorFrom(a, metadata.MirrorOptions{FollowLogStart: true})
	options := b.awaitCopy(a).Options
	b.setTopicConfig("t", configdef.DeletionProtection, "true")
	const remedy = "troupe topic alter t --unset troupe.deletion.protection"

	// The fetch that returns the later record also reports the source's new log start.
	a.check(errOf(a.admin.DeleteRecords(a.ctx, offsetAt("t", 1))))
	a.produce(a.Client(), "t", "new")
	b.awaitCopy(a)
	b.awaitValues("t", "old new")

	retention := b.topic("t").Configs["retention.ms"]
	a.setTopicConfig("t", "retention.ms", "3600000")
	b.awaitStatus("the shorter retention is reported", func(status mirror.Status) bool {
		return slices.ContainsFunc(status.Sync.Problems, func(p string) bool { return strings.Contains(p, remedy) })
	})
	b.check(expect(b.topic("t").Configs["retention.ms"], retention))

	override := func(name, value string) error {
		options.TopicConfigs = map[string]string{name: value}
		return b.mirrors().Update(b.ctx, mirrorName, mirror.Definition{Options: &options})
	}
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"recopy":                 {b.mirrors().Recopy(b.ctx, mirrorName, "t", 0), remedy},
		"shorter retention":      {override("retention.bytes", "1"), remedy},
		"override of protection": {override(configdef.DeletionProtection, "false"), "troupe topic alter"},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, c.err, c.want)
		}
	}

	// Both topics diverge, and a failback must not delete the unprotected one either.
	f := a.failback(b, b.promote(mirror.PromoteOptions{Force: true}), t.TempDir())
	a.setTopicConfig("t", configdef.DeletionProtection, "true")
	a.produce(a.Client(), "other", "diverged")
	a.produce(a.Client(), "t", "diverged")
	for _, err := range []error{errOf(f.Plan(a.ctx)), errOf(f.Run(a.ctx))} {
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("failback: got %v, want an error with %q", err, remedy)
		}
	}
	a.awaitValues("other", "diverged")

	a.setTopicConfig("t", configdef.DeletionProtection, "false")
	r, err := f.Run(a.ctx)
	a.check(errors.Join(err, expect(len(r.Diverged), 2)))
}

func TestMirrorAddsValuesOfProtection(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, troupetest.Nodes(1), troupetest.Topic("t", 1))
	b := startMirrorSite(t, troupetest.Nodes(1))
	a.setTopicConfig("t", "cleanup.policy", "compact")

	b.mirrorFrom(a, metadata.MirrorOptions{TopicConfigs: map[string]string{configdef.DeletionProtection: "true"}})
	b.awaitCopy(a)

	configs := b.topic("t").Configs
	b.check(expect(configs["delete.retention.ms"]+" "+configs["min.compaction.lag.ms"], "86400000 0"))
}
