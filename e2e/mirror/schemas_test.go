package mirror

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func (s *site) startKarapace(python string) (_ *sr.Client, stop func()) {
	port := cluster.FreeRange(s.t, 1)
	cmd := exec.Command(python, "-m", "karapace")
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.t.TempDir(), s.t.Output(), s.t.Output()
	cmd.Env = append(os.Environ(), "KARAPACE_BOOTSTRAP_URI="+s.Address(1), fmt.Sprint("KARAPACE_PORT=", port),
		"KARAPACE_HOST=127.0.0.1", "KARAPACE_ADVERTISED_HOSTNAME=127.0.0.1", "KARAPACE_KARAPACE_REGISTRY=true",
		"KARAPACE_LOG_LEVEL=ERROR")
	s.check(cmd.Start())
	stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	s.t.Cleanup(stop)
	client, err := sr.NewClient(sr.URLs(fmt.Sprint("http://127.0.0.1:", port)))
	s.check(err)
	return client, stop
}

func (s *site) registerSchema(registry *sr.Client, n int) (created sr.SubjectSchema) {
	schema := sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":"R%d","fields":[]}`, n)}
	s.eventually("the schema is registered", func() (err error) {
		created, err = registry.CreateSchema(s.ctx, fmt.Sprint("subject-", n), schema)
		return err
	})
	return created
}

func TestSchemaIDsSurviveMigration(t *testing.T) {
	python := os.Getenv("E2E_KARAPACE_PYTHON")
	if python == "" {
		t.Skip("set E2E_KARAPACE_PYTHON to a Python interpreter that has Karapace, which is not on PyPI")
	}
	a, b := startSite(t), startSite(t)
	b.mirrorFrom(a, metadata.MirrorOptions{})
	registry, stop := a.startKarapace(python)
	var all []sr.SubjectSchema
	for n := range 10 {
		all = append(all, a.registerSchema(registry, n))
	}
	stop()
	b.promote(mirror.PromoteOptions{})
	registry, _ = b.startKarapace(python)
	b.check(expect(b.registerSchema(registry, len(all)).ID, all[len(all)-1].ID+1))
	for _, want := range all {
		got, err := registry.SchemaByVersion(b.ctx, want.Subject, want.Version)
		b.check(errors.Join(err, expect(got.ID, want.ID), expect(got.Schema.Schema, want.Schema.Schema)))
	}
}
