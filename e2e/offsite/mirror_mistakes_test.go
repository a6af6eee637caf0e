package offsite

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// startMirrorPair returns a source whose topics have one record each, and an empty destination.
func startMirrorPair(t *testing.T, topics ...string) (from, to *mirrorSite) {
	t.Parallel()
	from = startMirrorSite(t)
	for _, topic := range topics {
		from.CreateTopic(topic, 1)
		from.produce(from.Client(), topic, "x")
	}
	return from, startMirrorSite(t)
}

func TestMirrorLastStageChecksEarlierStages(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorPair(t, "a-deleted", "a-late", "a-recreated", "a-retired", "b")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	b.eventually("the first stage is promoted", func() error {
		s, err := b.mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{Topics: "a-.*"})
		return errors.Join(err, expect(blocking(s.Differences), ""))
	})
	a.check(errOf(a.admin.DeleteTopics(a.ctx, "a-recreated", "a-retired")))
	a.CreateTopic("a-recreated", 1)
	a.produce(a.Client(), "a-late", "lost")
	a.produce(a.Client(), "a-recreated", "lost")
	b.check(errOf(b.admin.DeleteTopics(b.ctx, "a-deleted")))
	b.awaitBlockers(mirror.PromoteOptions{},
		"late-writes a-late-0; late-writes a-recreated-0; missing-history topic a-deleted")
	status := b.promote(mirror.PromoteOptions{Accept: []string{diff.LateWrites, diff.MissingHistory}})
	b.check(errors.Join(expect(status.Partitions[0].SourceEnd, 2), expect(status.Lag, 0)))
	r, err := migration.Verification{Topics: "a-late|a-retired"}.Run(b.ctx, status, a.client, b.client)
	b.check(errors.Join(err, expect(blocking(r.Differences), "late-writes a-late-0")))
	b.check(expect(len(b.promote(mirror.PromoteOptions{}).Differences), 1)) // Nothing was compared.
}

func TestMirrorPromoteBlockedByUnselectedGroup(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorPair(t, "t")
	for _, group := range []string{"selected", "forgotten", "excluded"} {
		a.check(a.admin.CommitAllOffsets(a.ctx, group, offsetAt("t", 0)))
	}
	b.check(b.mirrors().Create(b.ctx, mirrorName, mirror.Definition{
		Source:  &metadata.MirrorSource{Brokers: a.Addresses()},
		Options: &metadata.MirrorOptions{Topics: "t", Groups: "selected", ExcludeGroups: "excluded"},
	}))
	b.awaitBlockers(mirror.PromoteOptions{}, `unselected-groups group "forgotten"`)
}

func TestMirrorPromoteBlockedByConsumerWithoutOffsets(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorPair(t, "t")
	consumer := a.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	a.check(consumer.PollFetches(a.ctx).Err())
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitBlockers(mirror.PromoteOptions{}, `active-groups group "g"`)
	consumer.LeaveGroup()
	b.promote(mirror.PromoteOptions{})
}

func TestMirrorLocalTopicDoesNotCountAsCopy(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorPair(t, "t", "taken")
	b.CreateTopic("taken", 1)
	for _, topic := range []string{"t", "taken"} {
		a.check(a.admin.CommitAllOffsets(a.ctx, "g", offsetAt(topic, 0)))
	}
	b.mirrorFrom(a, metadata.MirrorOptions{})
	status := b.awaitStatus("the other topic is copied", func(s mirror.Status) bool {
		return s.Sync.Groups == 1 && s.Lag == 0
	})
	r, err := b.verify(a, status)
	if got := blocking(r.Differences); err != nil || got != "incomplete topic taken" {
		t.Errorf("verify: got %q, %v; want the topic that is not copied", got, err)
	}
	b.awaitBlockers(mirror.PromoteOptions{Topics: "t"}, `split-groups group "g"`)
}

func TestMirrorFailoverDuringRecopyLimitsOffsets(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorPair(t, "t", "intact")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	for _, topic := range []string{"t", "intact"} {
		a.check(a.admin.CommitAllOffsets(a.ctx, "g", offsetAt(topic, 1)))
		b.eventually("the offset is copied", func() error { return expect(b.committedOffset("g", topic), 1) })
	}
	a.setShareStart("workers", 1)
	b.awaitShareStart("workers", 1)
	b.check(b.mirrors().SetPaused(b.ctx, mirrorName, true))
	b.check(b.mirrors().Recopy(b.ctx, mirrorName, "t", 0))
	b.promote(mirror.PromoteOptions{Force: true})
	b.awaitShareStart("workers", 0)
	b.check(errors.Join(expect(b.committedOffset("g", "t"), 0), expect(b.committedOffset("g", "intact"), 1)))

	b.produce(b.Client(), "t", "new")
	b.check(b.admin.CommitAllOffsets(b.ctx, "g", offsetAt("t", 1)))
	b.promote(mirror.PromoteOptions{Force: true})
	b.check(expect(b.committedOffset("g", "t"), 1))
}

func TestMirrorPromoteBlockedByLossOfPublicAccess(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a := startMirrorSite(t, authorizer, allowEveryone, troupetest.Topic("t", 1))
	b := startMirrorSite(t, authorizer, superUser)
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	b.awaitBlockers(mirror.PromoteOptions{}, "acls topics")
}
