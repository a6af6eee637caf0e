package messaging

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestRegistryMirrorListsUnusableSchemas(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t), startRegistrySite(t, registrytest.Enable())
	configs := map[string]*string{"cleanup.policy": new("compact")}
	a.check(errorOf(a.admin.CreateTopic(a.ctx, 1, 1, configs, metadata.Schemas)))
	client := a.Client()
	for i, text := range []string{`{"enum":[1,1]}`, `{"$ref":"https://example.test/a"}`} {
		a.check(client.ProduceSync(a.ctx, &kgo.Record{
			Topic: metadata.Schemas,
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s","version":%d,"magic":1}`, i+1),
			Value: fmt.Appendf(nil, `{"id":%d,"schemaType":"JSON","schema":%q}`, i+1, text),
		}).FirstErr())
	}
	notes := func(all diff.List) (subjects []string) {
		for _, d := range all {
			if d.Kind == diff.InheritedSchemas && !d.Blocking {
				subjects = append(subjects, d.Subject)
			}
		}
		return subjects
	}
	want := []string{"default compatibility level", `subject "s" version 2`}
	inspection, err := migration.Check(a.ctx, source.Client{Client: client},
		migration.CheckOptions{MirrorOptions: metadata.MirrorOptions{Topics: ".*"}})
	a.check(err)
	if !slices.Equal(notes(inspection.Differences), want) {
		t.Errorf("check: got %v, want notes on %q", inspection.Differences, want)
	}

	b.mirrorFrom(a)
	b.eventually("the dry run lists the same notes", func() error {
		status, err := b.node().Mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{DryRun: true})
		if !slices.Equal(notes(status.Differences), want) {
			return fmt.Errorf("got %v (error: %v)", status.Differences, err)
		}
		return nil
	})
	if got := b.promote().Differences; notes(got) == nil { // A review that times out has other notes.
		t.Errorf("promotion: got %v, want notes on the schemas", got)
	}
}
