package offsite

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func (s *mirrorSite) setShareStart(group string, offset int64) {
	s.t.Helper()
	s.eventually("the start offset is set", func() error {
		altered, err := s.admin.AlterShareGroupOffsets(s.ctx, group, offsetAt("t", offset))
		return errors.Join(err, altered.Error())
	})
}

func (s *mirrorSite) awaitShareStart(group string, want int64) {
	s.t.Helper()
	s.eventually("the start offset matches", func() error {
		starts, err := s.client.Remote().ShareOffsets(s.ctx, group)
		return errors.Join(err, expect(len(starts), 1), expect(starts[source.Key{Topic: "t"}], want))
	})
}

func TestMirrorFailoverPreservesShareGroupBacklog(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produce(a.Client(), "t", "done", "pending")
	a.setShareStart("workers", 9)
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitShareStart("workers", 2) // limited to the copied records
	b.Kill(1)
	b.Restart(1) // The state must still follow the source.
	a.setShareStart("workers", 1)
	b.awaitShareStart("workers", 1)
	a.Kill(1)
	b.promote(mirror.PromoteOptions{Force: true})
	fetches := b.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("t")).PollRecords(b.ctx, 1)
	b.check(fetches.Err())
	b.check(expect(string(fetches.Records()[0].Value), "pending"))
}

func TestMirrorPromoteBlockedByDeletedShareGroup(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produce(a.Client(), "t", "done", "pending")
	a.setShareStart("workers", 1)
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitShareStart("workers", 1)
	a.check(errOf(a.admin.DeleteGroup(a.ctx, "workers")))
	b.awaitBlockers(mirror.PromoteOptions{}, `group-offsets group "workers"`)
	b.check(errOf(b.admin.DeleteGroup(b.ctx, "workers")))
	b.promote(mirror.PromoteOptions{})
}
