//go:build clients

package clients

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/e2e/internal/karapace"
)

// TestMigrationFromKarapace replaces Apache Kafka and Karapace with Troupe and its registry.
func TestMigrationFromKarapace(t *testing.T) {
	karapace.Require(t)
	listen, url := registryListener(t)
	m := startKafkaMigration(t, 1, listen)
	oldURL, stopKarapace := karapace.Start(t, m.from.Seeds()[0])
	s := newSerdeSuite(t, m.from, oldURL)
	// Karapace supports neither GUIDs nor references in JSON Schema.
	order := &s.topics[0].Schema
	order.Schema = strings.Replace(order.Schema, `{"$ref": "customer.json"}`, s.readSchema("customer.json"), 1)
	order.References = nil
	register := func(subject string) (int, error) {
		text := fmt.Sprintf(`{"type":"record","name":%q,"fields":[]}`, subject)
		return s.registry().RegisterSchema(t.Context(), subject, sr.Schema{Schema: text}, -1, -1)
	}
	m.eventually("Karapace starts", func(context.Context) error { _, err := register("first"); return err })
	s.createTopics()
	for _, writer := range s.serdes[:2] { // Karapace rejects franz-go's Protobuf text after the same descriptor.
		s.produce(writer, false)
	}
	highestID, err := register("deleted")
	s.check(err)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		_, err = s.registry().DeleteSubject(t.Context(), "deleted", how)
		s.check(err)
	}
	want := s.registeredIDs()
	m.createMirror()

	s.cluster, s.url = m.to, url
	checkIDs := func(context.Context) error {
		if got := s.registeredIDs(); !reflect.DeepEqual(got, want) {
			return fmt.Errorf("got IDs %v, want %v", got, want)
		}
		return nil
	}
	m.eventually("the schemas are mirrored", checkIDs)
	s.checkRecords()
	_, err = register("added")
	if e, ok := errors.AsType[*sr.ResponseError](err); !ok || e.ErrorCode != 42205 {
		t.Errorf("registration on the mirror: got error %v, want code 42205", err)
	}

	stopKarapace()
	m.follow(6, 7)
	for _, writer := range s.serdes { // Each registers its schemas again.
		s.produce(writer, false, true)
	}
	s.checkRecords()
	// Karapace stored the descriptor's map as a repeated message, so the original is a new version.
	want["protobuf-value/2"] = s.registeredIDs()["protobuf-value/2"]
	s.check(checkIDs(t.Context()))
	if id, err := register("added"); id <= highestID {
		t.Errorf("a new schema got ID %d, want more than %d (error: %v)", id, highestID, err)
	}
}

// registeredIDs returns the IDs by subject and version.
func (s *serdeSuite) registeredIDs() map[string]int {
	all, err := s.registry().AllSchemas(s.Context())
	s.check(err)
	ids := map[string]int{}
	for _, v := range all {
		ids[fmt.Sprint(v.Subject, "/", v.Version)] = v.ID
	}
	return ids
}
