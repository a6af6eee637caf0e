package schemaregistry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// IDs of the schemas of subject t-value.
const (
	avroID = iota + 1
	protobufID
	jsonID
	unparsableID
)

// newValidationService returns a service that does not follow a log.
func newValidationService(t testing.TB) *Service {
	node := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	node.SetImage(&metadata.Image{})
	s := New(host.Node{Node: node, MaxBytes: 64 << 20}).(*Service)
	addSchema(t, s, "t-value", avroID, registry.Avro,
		`{"type":"record","name":"R","fields":[{"name":"n","type":"int"},{"name":"s","type":"string"}]}`)
	addSchema(t, s, "t-value", protobufID, registry.Protobuf, `syntax="proto3"; message R { int32 n=1; string s=2; }`)
	addSchema(t, s, "t-value", jsonID, registry.JSON, `{"properties":{"n":{"type":"integer"},"s":{"type":"string"}}}`)
	addSchema(t, s, "t-value", unparsableID, registry.Avro, "{")
	return s
}

func addSchema(t testing.TB, s *Service, subject string, id int, schemaType, text string) {
	state := s.Cached().Snapshot()
	if err := state.Apply(registry.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, id),
		Value: fmt.Appendf(nil, `{"id":%d,"schemaType":%q,"schema":%q}`, id, schemaType, text),
	}); err != nil {
		t.Error(err)
	}
	s.published.Store(&snapshot{state: state})
}

// serveSyncs completes each linearizable read with the result of read.
func serveSyncs(t *testing.T, s *Service, read func() error) {
	go func() {
		for s.node.Wait(actors.Forever, s.wake, t.Context().Done()) == 0 {
			s.mu.Lock()
			round := s.pending
			s.pending = nil
			s.mu.Unlock()
			if round != nil {
				round.err = read()
				close(round.done)
			}
		}
	}()
}

func valuePolicy(level, subjects, action string) *metadata.SchemaPolicy {
	return &metadata.SchemaPolicy{
		Value:      metadata.SchemaRule{RequireID: true, Decode: level == "full", Subjects: subjects},
		ReportOnly: action == "report",
	}
}

func prefixed(id int, data string) batch.Record {
	return batch.Record{Value: append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), data...)}
}

var ownsTopic = rulesOf(topicACL(authz.Allow, authz.Write, "t"))

func newValidator(s *Service) host.Validator { return s.NewValidator(alice, ownsTopic, aliceClient) }

func validate(t testing.TB, v host.Validator, policy *metadata.SchemaPolicy, b batch.Batch) host.Verdict {
	if _, err := b.Verify(batch.VerifyOptions{MaxDecompressedBytes: 32 << 20, Inspector: v.Begin("t", policy)}); err != nil {
		t.Fatal(err)
	}
	return v.Finish(b)
}

func compressed(t testing.TB, codec int8, records ...batch.Record) batch.Batch {
	b, err := batch.Build(records).RecompressLevel(codec, 3)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestValidatorVerdicts(t *testing.T) {
	s := newValidationService(t)
	addSchema(t, s, "t-com.Order", 10, registry.Avro, `"int"`)
	addSchema(t, s, ":.c:t-value", 11, registry.Avro, `"long"`)
	serveSyncs(t, s, func() error { return nil })
	guid := func(id int32) string { return "\x01" + string(registry.First(s.Cached().ByID(id, "t-value")).GUID[:]) }
	withHeader := func(header, data string) batch.Record {
		return batch.Record{Value: []byte(data), Headers: []batch.Header{{Key: "__value_schema_id", Value: []byte(header)}}}
	}
	large := `{"s":"` + strings.Repeat("x", 2*smallFieldBytes)
	for name, c := range map[string]struct {
		level, subjects string
		record          batch.Record
		want            string
	}{
		"ID only":         {"id", "", prefixed(avroID, "?"), ""},
		"empty":           {"id", "", batch.Record{Value: []byte{}}, "neither"},
		"short":           {"id", "", batch.Record{Value: []byte{0, 0, 0, 1}}, "neither"},
		"other subject":   {"id", "", prefixed(10, ""), "ID 10, which is not registered under subject t-value"},
		"prefix":          {"id", "a,t-com.*", prefixed(10, ""), ""},
		"not a prefix":    {"id", "t-com.", prefixed(10, ""), "not registered"},
		"context":         {"id", ":.c:t-value", prefixed(11, ""), ""},
		"other context":   {"id", "*", prefixed(11, ""), "not registered"},
		"GUID in context": {"id", ":.c:*", withHeader(guid(11), ""), ""},
		"foreign GUID":    {"id", "", withHeader(guid(10), "\x00\x00\x00\x00\x01"), "not registered"},
		"bad header":      {"id", "", withHeader("", "\x00\x00\x00\x00\x01"), "contains no schema ID"},
		"Avro":            {"full", "", prefixed(avroID, "\x02\x02a"), ""},
		"bad Avro":        {"full", "", prefixed(avroID, "\x02\x04a"), "does not match schema ID 1"},
		"Avro header":     {"full", "", withHeader(guid(avroID), "\x02\x02a"), ""},
		"Protobuf":        {"full", "", prefixed(protobufID, "\x00\x08\x01"), ""},
		"bad Protobuf":    {"full", "", prefixed(protobufID, "\x00\x12\x05"), "does not match"},
		"Protobuf header": {"full", "", withHeader(guid(protobufID)+"\x02\x00", "\x08\x01"), ""},
		"split indexes":   {"full", "", withHeader(guid(protobufID)+"\x02", "\x00\x08\x01"), "indexes"},
		"large JSON":      {"full", "", prefixed(jsonID, large+`"}`), ""},
		"bad large JSON":  {"full", "", prefixed(jsonID, large+`","n":""}`), "#/n"},
		"unparsable":      {"full", "", prefixed(unparsableID, ""), "Invalid AVRO schema"},
		"hidden details":  {"full", "*", prefixed(10, ""), "Describe permission"},
	} {
		for _, codec := range []int8{0, 4} {
			b := compressed(t, codec, batch.Record{}, c.record, batch.Record{})
			v := validate(t, newValidator(s), valuePolicy(c.level, c.subjects, "reject"), b)
			if v.Err != nil || v.Valid+v.Invalid != 3 || len(v.Violations) != min(1, len(c.want)) ||
				c.want != "" && (v.Violations[0].Index != 1 || !strings.Contains(v.Violations[0].Reason, c.want)) {
				t.Errorf("%s, codec %d: got %+v, want violation %q", name, codec, v, c.want)
			}
		}
	}
}

func TestValidatorSyncsOncePerRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const registered, unknown = 3 * maxInlineLookups, 500
		s, syncs := newValidationService(t), 0
		serveSyncs(t, s, func() error {
			syncs++
			for i := range registered {
				addSchema(t, s, "t-value", 100+i, registry.Avro, `"int"`)
			}
			return nil
		})
		var records []batch.Record
		for i := range registered + unknown {
			records = append(records, prefixed(100+i, ""))
		}
		request := newValidator(s)
		for action, invalid := range map[string]int32{"reject": host.MaxViolations, "report": unknown} {
			v := validate(t, request, valuePolicy("id", "", action), batch.Build(records))
			if v.Valid != registered || v.Invalid != invalid || len(v.Violations) != host.MaxViolations || syncs != 1 {
				t.Errorf("%s: %d valid and %d invalid records after %d syncs (error: %v)",
					action, v.Valid, v.Invalid, syncs, v.Err)
			}
		}
	})
}

// Waits are bounded, and delay only the batches that need the missing resource.
func TestValidatorWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newValidationService(t)
		serveSyncs(t, s, func() error { return errors.New("no leader") })
		expect := func(action string, r batch.Record, valid bool, delay time.Duration) {
			t.Helper()
			request, start := newValidator(s), time.Now()
			for range 3 {
				v := validate(t, request, valuePolicy("full", "", action), compressed(t, 0, r))
				if (v.Valid == 1) != valid || (v.Err == nil) != valid || v.Invalid > 0 || time.Since(start) != delay {
					t.Errorf("got %+v after %v, want valid = %t after %v", v, time.Since(start), valid, delay)
				}
			}
		}
		healthy, large := prefixed(jsonID, "{}"), prefixed(jsonID, "{}"+strings.Repeat(" ", smallFieldBytes))
		expect("reject", large, true, 0)
		expect("reject", prefixed(99, ""), false, syncTimeout)
		expect("report", prefixed(99, ""), false, 0)
		for range s.lanes[mediumLane].slots {
			s.lanes[mediumLane].enqueue(alice, "t", 0)
		}
		s.compiler.recordLane.enqueue(alice, "t", 0)
		expect("reject", large, false, validationTimeout)
		expect("report", large, false, reportTimeout)
		expect("reject", prefixed(avroID, "\x00\x00"), false, validationTimeout)
		expect("reject", healthy, true, 0)
	})
}

// steppingClock advances by a millisecond on every read.
type steppingClock struct {
	actors.Goroutines
	now time.Time
}

func (c *steppingClock) Now() time.Time {
	c.now = c.now.Add(time.Millisecond)
	return c.now
}

func TestValidatorResumesAfterTimeSlice(t *testing.T) {
	s, policy := newValidationService(t), valuePolicy("full", "", "reject")
	s.node.Runtime = &steppingClock{now: time.Now()}
	records := slices.Repeat([]batch.Record{prefixed(jsonID, "{}")}, 20_000)
	records[900] = prefixed(jsonID, "{")
	v := validate(t, newValidator(s), policy, compressed(t, 4, records[:1000]...))
	if v.Valid != 999 || v.Invalid != 1 || v.Violations[0].Index != 900 {
		t.Errorf("got %+v, want only record 900 to be invalid", v)
	}
	if v = validate(t, newValidator(s), policy, batch.Build(records[1000:])); v.Err != errValidationTimeout {
		t.Errorf("got %+v, want a timeout", v)
	}
}

// BenchmarkValidate measures the verification of a request with one batch of 150 records of about
// 100 bytes.
func BenchmarkValidate(b *testing.B) {
	const count = 150
	s, text := newValidationService(b), strings.Repeat("0123456789", 9)
	avro := prefixed(avroID, "\x02\xb4\x01"+text)
	for _, codec := range []int8{0, 4} {
		for _, c := range []struct {
			level, format string
			record        batch.Record
		}{
			{"none", "any", avro}, {"id", "any", avro}, {"full", "avro", avro},
			{"full", "protobuf", prefixed(protobufID, "\x00\x08\x01\x12\x5a"+text)},
			{"full", "json", prefixed(jsonID, `{"n":1,"s":"`+text+`"}`)},
		} {
			b.Run(fmt.Sprintf("codec=%d/%s/%s", codec, c.level, c.format), func(b *testing.B) {
				policy := valuePolicy(c.level, "", "reject")
				records := compressed(b, codec, slices.Repeat([]batch.Record{c.record}, count)...)
				b.ReportAllocs()
				for b.Loop() {
					if c.level == "none" {
						_, _ = records.Verify(batch.VerifyOptions{MaxDecompressedBytes: 32 << 20})
					} else if v := validate(b, newValidator(s), policy, records); v.Valid != count {
						b.Fatalf("%+v", v)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*count), "ns/record")
			})
		}
	}
}
