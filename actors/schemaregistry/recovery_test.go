package schemaregistry

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestUnknownSchemaIsRetriableUntilPromotion(t *testing.T) {
	s := newValidationService(t)
	serveSyncs(t, s, func() error { return nil })
	for _, promoted := range []bool{false, true} {
		s.node.SetImage(&metadata.Image{Topics: map[string]*metadata.Topic{
			metadata.Schemas: {Mirror: &metadata.TopicMirror{Name: "m", Promoted: promoted}},
		}})
		b := batch.Build([]batch.Record{prefixed(avroID, ""), prefixed(99, "")})
		got := validate(t, newValidator(s), valuePolicy("id", "", "reject"), b)
		if got.Valid != 1 || (got.Invalid == 1) != promoted || (got.Err == nil) != promoted {
			t.Errorf("promoted = %t: got %+v", promoted, got)
		}
	}
}
