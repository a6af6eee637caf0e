package messaging

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const mirrorName = "m"

func (s *registrySite) mirrorFrom(from *registrySite) {
	s.t.Helper()
	s.check(s.node().Mirrors().Create(s.ctx, mirrorName, mirror.Definition{
		Source:  &metadata.MirrorSource{Brokers: from.Addresses()},
		Options: &metadata.MirrorOptions{Topics: ".*", SyncIntervalMS: 100},
	}))
}

func (s *registrySite) promote() (status mirror.Status) {
	s.t.Helper()
	s.eventually("the mirror is promoted", func() (err error) {
		status, err = s.node().Mirrors().Promote(s.ctx, mirrorName, mirror.PromoteOptions{})
		if err == nil && !status.Complete() {
			return fmt.Errorf("blocked by %q", status.Blockers)
		}
		return err
	})
	return status
}

func (s *registrySite) awaitSubjects(want string) {
	s.t.Helper()
	s.eventually("the subjects are "+want, func() error { return s.expect(1, "GET /subjects", "", want) })
}

// registerAfterGap registers a schema and checks that its ID is far above those of the original
// registry.
func (s *registrySite) registerAfterGap(subject string) {
	s.t.Helper()
	s.register(subject, `"version":1,`)
	if v, err := newRegistryClients(s.t, s.Cluster)[0].SchemaByVersion(s.ctx, subject, 1); v.ID <= 10_000 {
		s.t.Fatalf("got ID %d, want more than 10,000 (error: %v)", v.ID, err)
	}
}

func TestUnselectedRegistryBlocksPromotion(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.writeOrder()
	mirrors, options := b.node().Mirrors(), metadata.MirrorOptions{Topics: "orders", SyncIntervalMS: 100}
	b.check(mirrors.Create(b.ctx, mirrorName, mirror.Definition{
		Source: &metadata.MirrorSource{Brokers: a.Addresses()}, Options: new(options),
	}))
	status, err := mirrors.Promote(b.ctx, mirrorName, mirror.PromoteOptions{})
	if !strings.Contains(fmt.Sprint(status.Blockers), "the source has a schema registry") {
		t.Fatalf("got blockers %q (%v), want the registry", status.Blockers, err)
	}
	options.ExcludeTopics = metadata.Schemas
	b.check(mirrors.Update(b.ctx, mirrorName, mirror.Definition{Options: &options}))
	b.promote()
}

func TestRegistryMirrorPromotionAndFailback(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	b.mirrorFrom(a)
	b.register("early", "selects the _schemas topic")
	version := a.writeOrder()
	b.checkOrder(version)
	b.register("early", "read-only mirror")
	b.register("total", `"id":1,`)

	cutover := b.promote()
	b.checkOrder(version)
	a.register("late", `"id":2,`)
	b.registerAfterGap("new")
	b.wantError(errorOf(b.admin.DeleteTopic(b.ctx, metadata.Schemas)), kerr.PolicyViolation)

	t.Cleanup(a.Close) // The leak check of b would otherwise see the fetches of a.
	failback := migration.Failback{
		Name: mirrorName, Cutover: cutover, Primary: metadata.MirrorSource{Brokers: b.Addresses()},
		Admin: a.node().Mirrors(), Local: source.Client{Client: a.Client()}, SaveDir: t.TempDir(),
		Registry: newRegistryClients(t, b.Cluster)[0],
	}
	if plan, err := failback.Plan(a.ctx); err != nil || len(plan.Schemas) != 1 || plan.Schemas[0].Conflict {
		t.Fatalf("got schemas %v (%v), want one to merge", plan.Schemas, err)
	}
	b.check(b.expect(1, "PUT /mode", `{"mode":"READONLY"}`, "READONLY"))
	if _, err := failback.Run(a.ctx); !strings.Contains(fmt.Sprint(err), "read-only mode") {
		t.Fatalf("got error %v, want the failed merge", err)
	}
	b.check(b.expect(1, "PUT /mode", `{"mode":"READWRITE"}`, "READWRITE"))
	a.check(errorOf(failback.Run(a.ctx)))
	b.check(b.expect(1, "GET /schemas/ids/2", "", "late"))
	a.awaitSubjects(`["late","new","total"]`)
	a.checkOrder(version)
}

func TestRegistryMirrorCanBeRecopiedAndAbandoned(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.register("a", `"id":1,`)
	b.mirrorFrom(a)
	b.awaitSubjects(`["a"]`)
	mirrors := b.node().Mirrors()
	b.check(mirrors.Recopy(b.ctx, mirrorName, metadata.Schemas, 0))
	a.register("b", `"id":2,`)
	b.awaitSubjects(`["a","b"]`)
	b.check(mirrors.SetPaused(b.ctx, mirrorName, true))
	b.check(errorOf(b.admin.DeleteTopic(b.ctx, metadata.Schemas)))
	b.check(mirrors.Delete(b.ctx, mirrorName))
	b.register("own", `"id":1,`)
}

func TestLocalRegistryBlocksPromotion(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	version := a.writeOrder()
	b.register("test", `"id":1,`)
	a.CreateTopic("other", 1)
	b.mirrorFrom(a)
	polltest.Until(t, "the mirror topics", func() bool { return len(b.node().Image().MirrorTopics(mirrorName)) == 2 })
	for _, topics := range []string{"", "orders"} {
		status, err := b.node().Mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{Topics: topics})
		if !strings.Contains(fmt.Sprint(status.Blockers), "its own schema registry") {
			t.Fatalf("promotion of topics %q: got blockers %q (%v), want the registry", topics, status.Blockers, err)
		}
	}
	failover, err := b.node().Mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{Topics: "other", Force: true})
	b.check(err)
	if got := fmt.Sprint(failover.Differences); !strings.Contains(got, "schema registry") {
		t.Errorf("failover: got differences %s, want the registry", got)
	}
	b.deleteSchemas()
	b.checkOrder(version)
}

func (s *registrySite) backUp() (request backup.RestoreRequest) {
	s.t.Helper()
	s.eventually("a restore point is created", func() error {
		r, err := s.node().Backups().Create(s.ctx, backup.CreateRequest{RequireComplete: true}, new(backup.Tracker))
		request.ClusterID = r.Point.ClusterID
		return err
	})
	return request
}

func (s *registrySite) restore(r backup.RestoreRequest) error {
	return errorOf(s.node().Backups().Restore(s.ctx, r, new(backup.Tracker)))
}

func TestRegistryRestoreFromBucketAlone(t *testing.T) {
	t.Parallel()
	bucket := troupetest.Setting("object.store.url", "file://"+t.TempDir())
	a := startRegistrySite(t, registrytest.Enable(), bucket, troupetest.Setting("backup.topics", "orders"))
	version := a.writeOrder()
	a.check(a.alterSchemas("troupe.registry.deletable", "true"))
	request := a.backUp()
	a.Close()

	b := startRegistrySite(t, registrytest.Enable(), bucket)
	b.register("test", `"id":1,`)
	if err := b.restore(request); !strings.Contains(fmt.Sprint(err), `"_schemas": the topic already exists`) {
		t.Fatalf("got error %v, want a conflict", err)
	}
	b.deleteSchemas()
	b.check(b.restore(request))
	b.checkOrder(version)
	b.registerAfterGap("new")
	b.wantError(errorOf(b.admin.DeleteTopic(b.ctx, metadata.Schemas)), kerr.PolicyViolation)
}

func TestRegistryMisconfiguredTopicRetainsSchemas(t *testing.T) {
	t.Parallel()
	s := startRegistrySite(t, registrytest.Enable(), troupetest.Setting("object.store.url", "file://"+t.TempDir()),
		troupetest.Setting("log.retention.check.interval.ms", "50"))
	s.writeOrder()
	request := s.backUp()
	s.deleteSchemas()
	s.check(errorOf(s.admin.DeleteTopic(s.ctx, "orders")))
	request.Configs, request.AcceptDataLoss = map[string]string{"cleanup.policy": "delete", "retention.ms": "1"}, true
	s.check(s.restore(request))
	for start := range int64(2) { // The second pass begins after the first has visited all topics.
		polltest.Until(t, "a retention pass", func() bool {
			offsets, err := s.admin.ListStartOffsets(s.ctx, "orders")
			return err == nil && offsets["orders"][0].Offset > start
		})
		s.check(s.produce("orders", nil))
	}
	s.wantError(s.trimSchemas(), kerr.PolicyViolation)
	s.check(s.expect(1, "GET /subjects", "", `["total"]`))
	s.register("new", "cleanup.policy=compact")
	s.check(s.alterSchemas("cleanup.policy", "compact"))
	s.registerAfterGap("new")
}
