package schemaregistry

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// afterParse calls observe with each schema that s parses.
func afterParse(s *Service, observe func(*schema.Parsed)) {
	s.compiler.parse = func(schemaType, text string, references []schema.Source) (*schema.Parsed, error) {
		p, err := schema.Parse(schemaType, text, references)
		observe(p)
		return p, err
	}
}

// newExecutingService returns a service for commands that append nothing.
func newExecutingService(t *testing.T, read func(*Service)) *Service {
	s := newValidationService(t)
	s.node.Schemas = host.NewLog(s.node.Node, nil, nil, nil)
	addSchema(t, s, "s", 10, registry.Avro, `"int"`)
	serveSyncs(t, s, func() error {
		read(s)
		return nil
	})
	return s
}

func registration(caller fairshare.Tenant, text string) registry.Command {
	return registry.Command{
		Operation: registry.Register, Caller: caller, Subject: "s", Schema: registry.Schema{Text: text},
	}
}

func TestStalledCompilationDelaysOnlyItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newExecutingService(t, func(*Service) {})
		afterParse(s, func(p *schema.Parsed) {
			if p == nil {
				<-t.Context().Done()
			}
		})
		for range 2 * spareSlots {
			go s.executeLocally(t.Context(), registration(alice, strings.Repeat("?", 200<<10)))
		}
		s.node.Wait(RequestTimeout)
		if got := s.Overdue(); len(got) != 1 || got[0].Tenant != alice.ID || !got[0].Running {
			t.Errorf("got overdue jobs %+v, want the stalled compilation", got)
		}
		if o := s.executeLocally(t.Context(), registration(bob, `{"type":"int"}`)); o.Err != nil {
			t.Errorf("registration of another tenant: %v", o.Err)
		}
		b := compressed(t, 0, prefixed(jsonID, "{}"))
		if v := validate(t, newValidator(s), valuePolicy("full", "", "reject"), b); v.Valid != 1 {
			t.Errorf("record with an uncached schema: %+v", v)
		}
	})
}

func TestRegistrationChecksConcurrentVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Every read changes the snapshot, so only a decision from earlier results can be current.
		s := newExecutingService(t, func(s *Service) { addSchema(t, s, "s", 11, registry.Avro, `"string"`) })
		afterParse(s, func(*schema.Parsed) {
			if len(s.writer) == 0 {
				t.Error("a compilation blocked all changes")
			}
		})
		o := s.executeLocally(t.Context(), registration(alice, `"long"`))
		if o.Err == nil || !strings.Contains(o.Err.Message, "cannot read data of version 11") {
			t.Errorf("got %v, want an incompatibility with the concurrent version", o.Err)
		}
	})
}

func TestValidatorRetainsFewSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 20
		s := newValidationService(t)
		s.compiler.cache.capacity = 1 // retains only the latest schema
		var parsed []weak.Pointer[schema.Parsed]
		expectLive := func(limit int) {
			runtime.GC()
			parsed = slices.DeleteFunc(parsed, func(p weak.Pointer[schema.Parsed]) bool { return p.Value() == nil })
			if len(parsed) > limit {
				t.Errorf("%d schemas are reachable, want at most %d", len(parsed), limit)
			}
		}
		afterParse(s, func(p *schema.Parsed) {
			expectLive(2)
			parsed = append(parsed, weak.Make(p))
		})
		var records []batch.Record
		for i := range count {
			addSchema(t, s, "t-value", 100+i, registry.Avro, `"null"`+strings.Repeat(" ", count-i))
			records = append(records, batch.Record{Key: prefixed(jsonID, "1").Value, Value: prefixed(100+i, "").Value})
		}
		request, policy := newValidator(s), valuePolicy("full", "t-value", "reject")
		policy.Key = policy.Value
		if v := validate(t, request, policy, batch.Build(records)); v.Valid != count {
			t.Errorf("got %+v, want %d valid records", v, count)
		}
		expectLive(1)
		runtime.KeepAlive(request)
	})
}

func TestValidatorCompilesInterleavedSchemasOnce(t *testing.T) {
	const schemas, count = 10, 700 // each pass spans several time slices
	for _, capacity := range []int64{1, 8 << 10, 1 << 20} {
		s, parses := newValidationService(t), 0
		s.node.Runtime = &steppingClock{now: time.Now()}
		s.compiler.cache.capacity = capacity
		afterParse(s, func(*schema.Parsed) { parses++ })
		for i := range schemas {
			addSchema(t, s, "t-value", 100+i, registry.Avro, `"null"`+strings.Repeat(" ", i))
		}
		var records []batch.Record
		for i := range count {
			records = append(records, prefixed(100+i%schemas, ""))
		}
		want := []int32{9, 15, 300, count - 1}
		for _, i := range want {
			records[i].Value = append(records[i].Value, "excess"...)
		}
		v := validate(t, newValidator(s), valuePolicy("full", "", "reject"), compressed(t, 4, records...))
		hasIndex := func(v host.Violation, i int32) bool { return v.Index == i }
		if v.Err != nil || int(v.Valid) != count-len(want) || !slices.EqualFunc(v.Violations, want, hasIndex) {
			t.Errorf("capacity %d: got %+v, want only records %v to be invalid", capacity, v, want)
		}
		if parses != schemas {
			t.Errorf("capacity %d: got %d compilations, want %d", capacity, parses, schemas)
		}
	}
}

func TestValidatorMovesCostlyRecordsToLaterLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newValidationService(t)
		for _, values := range []int{10_000, 140_000} {
			array := "[" + strings.Repeat("0,", values) + "0]"
			b := compressed(t, 0, prefixed(jsonID, array), prefixed(jsonID, fmt.Sprintf(`{"n":%s}`, array)))
			v := validate(t, newValidator(s), valuePolicy("full", "", "reject"), b)
			if v.Valid != 1 || v.Invalid != 1 || !strings.Contains(v.Violations[0].Reason, "must have type") {
				t.Errorf("%d values: got %+v, want one valid record and one type violation", values, v)
			}
		}
	})
}

func TestCacheEvictsFromLargestTenant(t *testing.T) {
	c := newSchemaCache(4000)
	add := func(tenant fairshare.Tenant, id byte, bytes int) {
		c.add(tenant, sourceDigest{id}, compileResult{err: errors.New(strings.Repeat("x", bytes-cacheEntryBytes))})
	}
	add(bob, 0, 1000)
	for id := range byte(6) {
		add(alice, 1+id, 1000)
		c.get(sourceDigest{1})
	}
	add(alice, 7, 5000)
	add(alice, 8, 5000)
	for id := range byte(9) {
		if _, cached := c.get(sourceDigest{id}); cached != slices.Contains([]byte{0, 1, 5, 6, 8}, id) {
			t.Errorf("schema %d: cached = %t", id, cached)
		}
	}
}
