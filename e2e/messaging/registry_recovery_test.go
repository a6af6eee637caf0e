package messaging

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// withSchema returns an Avro int with a schema ID.
func withSchema(id byte) []byte { return []byte{0, 0, 0, 0, id, 2} }

func (s *registrySite) purge(subject string) {
	s.t.Helper()
	s.check(s.expect(1, "DELETE /subjects/"+subject, "", "[1]"))
	s.check(s.expect(1, "DELETE /subjects/"+subject+"?permanent=true", "", "[1]"))
}

// awaitCopy waits until a mirrored partition has the given end offset and error.
func (s *registrySite) awaitCopy(topic string, end int64, problem string) {
	s.t.Helper()
	s.eventually(fmt.Sprint("the copy of ", topic, " ends at ", end), func() error {
		status, err := s.node().Mirrors().Status(s.ctx, mirrorName)
		for _, p := range status.Partitions {
			if p.Topic == topic && p.End == end && strings.Contains(p.Error, problem) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("got %+v", status.Partitions))
	})
}

func TestRegistryRestoreMergesSchemas(t *testing.T) {
	t.Parallel()
	s := startRegistrySite(t, registrytest.Enable(), troupetest.Setting("object.store.url", "file://"+t.TempDir()))
	validation := map[string]*string{"troupe.value.schema.validation": kmsg.StringPtr("full")}
	s.check(errorOf(s.admin.CreateTopic(s.ctx, 1, 1, validation, "orders")))
	s.check(s.expect(1, "POST /subjects/orders-value/versions", `{"schema":"\"int\""}`, `"id":1,`))
	s.register("other", `"id":2,`)
	s.check(s.produce("orders", withSchema(1)))
	request := s.backUp()
	s.check(errorOf(s.admin.DeleteTopic(s.ctx, "orders")))
	s.purge("orders-value")
	s.purge("other")

	request.Topic, request.NewName = "orders", "copy"
	s.check(s.restore(request))
	s.check(s.produce("copy", withSchema(1)))
	request.NewName = ""
	s.check(s.restore(request))
	s.check(s.expect(1, "GET /subjects", "", `["copy-value","orders-value"]`))
	request.Topic = metadata.Schemas
	s.check(s.restore(request))
	s.check(s.expect(1, "GET /schemas/ids/2", "", "other"))
}

func TestRegistryMirrorWithholdsOnlyRecordsWithoutSchema(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.writeOrder()
	a.CreateTopic("other", 1)
	mirrors := b.node().Mirrors()
	follow := func(name, topics string) {
		b.check(mirrors.Create(b.ctx, name, mirror.Definition{
			Source:  &metadata.MirrorSource{Brokers: a.Addresses()},
			Options: &metadata.MirrorOptions{Topics: topics, SyncIntervalMS: 100},
		}))
	}
	follow("schemas", metadata.Schemas)
	b.awaitSubjects(`["total"]`)
	follow(mirrorName, "orders|other")
	a.check(a.produce("other", withSchema(99))) // only resembles a record with a schema
	b.awaitCopy("other", 1, "")

	b.check(mirrors.SetPaused(b.ctx, "schemas", true))
	a.register("late", `"id":2,`)
	a.check(a.produce("orders", withSchema(1)))
	a.check(a.produce("orders", withSchema(2)))
	b.awaitCopy("orders", 2, "offset 2 waits for its schema")
	b.check(b.expect(1, "GET /schemas/ids/2", "", `"error_code":50301`))
	a.check(a.produce("other", []byte("text")))
	a.check(a.produce("other", make([]byte, 8)))
	b.awaitCopy("other", 3, "")

	b.check(mirrors.SetPaused(b.ctx, "schemas", false))
	b.awaitCopy("orders", 3, "")
	b.check(b.expect(1, "GET /schemas/ids/2", "", "late"))
}

func TestRegistryFailoverMergesUncopiedSchemas(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.register("copied", `"id":1,`)
	b.mirrorFrom(a)
	b.awaitSubjects(`["copied"]`)
	b.check(b.node().Mirrors().SetPaused(b.ctx, mirrorName, true))
	a.register("late", `"id":2,`)
	failOver := func(want string) {
		b.eventually("the subjects are "+want, func() error {
			_, err := b.node().Mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{Force: true})
			return errors.Join(err, b.expect(1, "GET /subjects", "", want))
		})
	}
	failOver(`["copied","late"]`)
	b.check(b.expect(1, "GET /schemas/ids/2", "", "late"))
	b.check(b.expect(1, "GET /schemas/ids/3", "", `"error_code":40403`))
	b.purge("copied")
	failOver(`["late"]`)
}

// failOverOrders mirrors only the topic "orders", and fails over.
func (s *registrySite) failOverOrders(from *registrySite, exclude string) {
	s.t.Helper()
	s.check(s.node().Mirrors().Create(s.ctx, mirrorName, mirror.Definition{
		Source:  &metadata.MirrorSource{Brokers: from.Addresses()},
		Options: &metadata.MirrorOptions{Topics: "orders", ExcludeTopics: exclude, SyncIntervalMS: 100},
	}))
	s.awaitCopy("orders", 1, "")
	s.eventually("the mirror has failed over", func() error { return s.failOver("") })
}

func (s *registrySite) failOver(topics string) error {
	return errorOf(s.node().Mirrors().Promote(s.ctx, mirrorName, mirror.PromoteOptions{Force: true, Topics: topics}))
}

func TestIDsOfUncopiedRegistryAreNotReused(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.writeOrder()
	b.failOverOrders(a, metadata.Schemas)
	b.check(b.node().Mirrors().Delete(b.ctx, mirrorName))
	b.registerAfterGap("own")
	b.awaitSubjects(`["own"]`)
}

func TestFailoverMergesUnselectedRegistry(t *testing.T) {
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.writeOrder()
	b.failOverOrders(a, "")
	b.eventually("the schema is merged", func() error {
		return errors.Join(b.failOver(""), b.expect(1, "GET /schemas/ids/1", "", "total"))
	})
}

func TestMirrorResumesOncePromotedRegistryHasSchemas(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startRegistrySite(t, registrytest.Enable()), startRegistrySite(t, registrytest.Enable())
	a.writeOrder()
	a.CreateTopic("other", 1)
	b.mirrorFrom(a)
	b.awaitSubjects(`["total"]`)
	b.eventually("the registry is promoted", func() error { return b.failOver(metadata.Schemas) })
	a.register("late", `"id":2,`)
	a.check(a.produce("other", withSchema(99))) // only resembles a record with a schema
	b.awaitCopy("other", 0, "troupe registry import")
	b.eventually("the schema is merged", func() error {
		return errors.Join(b.failOver(metadata.Schemas), b.expect(1, "GET /schemas/ids/2", "", "late"))
	})
	b.awaitCopy("other", 1, "")
}
