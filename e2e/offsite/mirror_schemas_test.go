package offsite

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/internal/karapace"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func (s *mirrorSite) startKarapace() (_ *sr.Client, stop func()) {
	url, stop := karapace.Start(s.t, s.Address(1))
	client, err := sr.NewClient(sr.URLs(url))
	s.check(err)
	return client, stop
}

func (s *mirrorSite) registerSchema(registry *sr.Client, n int) (created sr.SubjectSchema) {
	schema := sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":"R%d","fields":[]}`, n)}
	s.eventually("the schema is registered", func() (err error) {
		created, err = registry.CreateSchema(s.ctx, fmt.Sprint("subject-", n), schema)
		return err
	})
	return created
}

func TestMirrorSchemaIDsSurviveMigration(t *testing.T) {
	karapace.Require(t)
	a, b := startMirrorSite(t), startMirrorSite(t)
	b.mirrorFrom(a, metadata.MirrorOptions{})
	registry, stop := a.startKarapace()
	var all []sr.SubjectSchema
	for n := range 10 {
		all = append(all, a.registerSchema(registry, n))
	}
	stop()
	b.promote(mirror.PromoteOptions{})
	registry, _ = b.startKarapace()
	b.check(expect(b.registerSchema(registry, len(all)).ID, all[len(all)-1].ID+1))
	for _, want := range all {
		got, err := registry.SchemaByVersion(b.ctx, want.Subject, want.Version)
		b.check(errors.Join(err, expect(got.ID, want.ID), expect(got.Schema.Schema, want.Schema.Schema)))
	}
}
