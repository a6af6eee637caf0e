package schemaregistry

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The names and schema headers of a record's fields.
var (
	fieldNames  = [2]string{"key", "value"}
	headerNames = [2]string{recordcodec.KeyHeader, recordcodec.ValueHeader}
)

// These errors mean that the caller must resolve the condition and check the record again.
var (
	errStaleState  = errors.New("the state may lack the schema")
	errNotCompiled = errors.New("the schema is not compiled")
	errLaneLimit   = errors.New("the record exceeds the limits of its lane")
	errDeferred    = errors.New("the schema is not in the working set")
)

// workingSetDivisor sets the size at which a working set is full, relative to the capacity of the
// cache.
const workingSetDivisor = 4

// workingSet holds the schemas that one pass over a batch uses. Records with other schemas wait for
// a later pass, so that schemas which exceed the cache together are not compiled for each record.
type workingSet struct {
	// A result is nil unless the current scan has used it.
	results map[*registry.Version]*compileResult
	bytes   int64
	isFull  bool // changes only between records, so that every pass checks at least one
}

// recordChecker checks the records of one request against a snapshot. It never blocks.
type recordChecker struct {
	state      *registry.State
	isCurrent  bool // state includes all changes that preceded the request
	access     Access
	revealable map[*registry.Version]bool // results of canReveal

	topic   string
	policy  *metadata.SchemaPolicy
	fields  [2]fieldChecker
	lookups int // searches of state for this topic

	schemas workingSet

	// State of the current scan.
	formats  *formats // never waits
	maxSteps int
}

// fieldChecker holds the rule for keys or values, and the schemas that have satisfied it.
type fieldChecker struct {
	metadata.SchemaRule
	name, header string
	subjects     []string
	known        map[string]*registry.Version // by identifier; may lack last
	lastID       recordcodec.Identifier
	last         *registry.Version
}

func (c *recordChecker) setTopic(topic string, policy *metadata.SchemaPolicy) {
	if topic == c.topic && policy == c.policy {
		return
	}

	c.topic = topic
	c.policy = policy
	c.lookups = 0
	for i, rule := range [2]metadata.SchemaRule{policy.Key, policy.Value} {
		c.fields[i] = fieldChecker{SchemaRule: rule, name: fieldNames[i], header: headerNames[i]}
		if rule.RequireID {
			c.fields[i].subjects = configdef.List(cmp.Or(rule.Subjects, topic+"-"+fieldNames[i]))
		}
	}
}

// newInspector returns an inspector that reads the identifiers, and maxBytes of each decoded field.
func (c *recordChecker) newInspector(maxBytes int, visit func(*[2]batch.Field) bool) batch.Inspector {
	in := batch.Inspector{HeaderNames: headerNames, Visit: visit}
	for i := range c.fields {
		if c.fields[i].Decode {
			in.MaxBytes[i] = maxBytes
		} else if c.fields[i].RequireID {
			in.MaxBytes[i] = recordcodec.MaxIdentifierBytes
		}
	}
	return in
}

// check returns the record's first violation, errStaleState, errNotCompiled, errLaneLimit,
// errDeferred or nil.
func (c *recordChecker) check(record *[2]batch.Field) error {
	for i := range record {
		if f := &c.fields[i]; f.RequireID && record[i].Data != nil {
			if err := c.checkField(f, &record[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkField prefers the header to the prefix, as deserializers do.
func (c *recordChecker) checkField(f *fieldChecker, field *batch.Field) error {
	id, data := recordcodec.CutIdentifier(field.Data)
	if field.Header != nil {
		id, data = recordcodec.CutIdentifier(field.Header)
		if id == nil {
			return fmt.Errorf("header %s contains no schema ID or GUID", f.header)
		}
	} else if id == nil {
		return fmt.Errorf("the %s has neither a schema ID prefix nor the header %s; use a schema registry serializer",
			f.name, f.header)
	}

	if !bytes.Equal(id, f.lastID) {
		if err := c.lookUp(f, id); err != nil {
			return err
		}
	}

	switch {
	case !f.Decode:
		return nil
	case field.Header == nil:
		return c.decode(f, data)
	case f.last.Type != registry.Protobuf:
		return c.decode(f, field.Data)
	case !isIndexList(data):
		return fmt.Errorf("header %s has malformed Protobuf message indexes", f.header)
	}

	// With a schema header, the Protobuf message indexes are in the header instead of before the
	// payload.
	return c.decode(f, slices.Concat(data, field.Data))
}

// isIndexList reports whether b consists of a count and that number of varints.
func isIndexList(b []byte) bool {
	count, n := binary.Varint(b)
	for ; n > 0 && count > 0; count-- {
		b = b[n:]
		_, n = binary.Varint(b)
	}
	return count == 0 && n > 0 && n == len(b)
}

// lookUp sets f.last to the identified version.
func (c *recordChecker) lookUp(f *fieldChecker, id recordcodec.Identifier) error {
	v := f.known[string(id)]
	if v == nil {
		c.lookups++
		v = c.state.Identified(id, f.subjects)
		switch {
		case v == nil && !c.isCurrent:
			// The producer may have registered the schema through another node just now. Only a
			// current state shows that the ID is invalid.
			return errStaleState
		case v == nil:
			return fmt.Errorf("the %s has schema %v, which is not registered under subject %.300s",
				f.name, id, strings.Join(f.subjects, " or "))
		case f.last == nil: // Most requests use one schema, and need no map.
		case f.known == nil:
			f.known = map[string]*registry.Version{string(id): v}
		case len(f.known) < maxInlineLookups:
			f.known[string(id)] = v
		}
	}

	f.lastID = append(f.lastID[:0], id...)
	f.last = v
	return nil
}

// decode validates data with f.last. Errors reveal parts of the schema, so they require its
// permission.
func (c *recordChecker) decode(f *fieldChecker, data []byte) error {
	compiled, err := c.compile(f.last)
	if err != nil {
		return err
	}

	err = compiled.err
	if err == nil {
		err = compiled.schema.ValidateWithin(data, c.maxSteps)
	}

	switch {
	case err == nil:
		return nil
	case c.maxSteps < schema.MaxValidationSteps && errors.Is(err, schema.ErrStepLimit):
		// Only the largest lane allows the full number of steps, so the record is not yet known to
		// be invalid.
		return errLaneLimit
	case !c.canReveal(f.last):
		err = errors.New("the details require the Describe permission for its subject and references")
	}
	return fmt.Errorf("the %s does not match schema %v: %.500v", f.name, f.lastID, err)
}

// canReveal reports whether the client may read v and its references.
func (c *recordChecker) canReveal(v *registry.Version) bool {
	if c.revealable == nil {
		c.revealable = map[*registry.Version]bool{}
	}
	if _, ok := c.revealable[v]; !ok {
		c.revealable[v] = c.access.FindUnreadable(c.state, v) == nil
	}
	return c.revealable[v]
}

// compile adds v to the working set, or returns errDeferred if that is full. It returns
// errNotCompiled if the schema is not cached and the scan lacks the memory to parse it.
func (c *recordChecker) compile(v *registry.Version) (*compileResult, error) {
	set := &c.schemas
	r, isMember := set.results[v]
	if r != nil {
		return r, nil
	}
	if !isMember && set.isFull {
		return nil, errDeferred
	}

	compiled, err := c.state.Compile(v.Subject, v.Schema, c.formats)
	if e, ok := errors.AsType[*registry.Error](err); ok && e.Code != registry.InvalidSchema {
		return nil, errNotCompiled
	}

	r = &compileResult{err: err}
	r.schema, _ = compiled.(*schema.Parsed)
	if set.results == nil {
		set.results = map[*registry.Version]*compileResult{}
	}
	set.results[v] = r
	if !isMember {
		set.bytes += r.bytes()
	}
	return r, nil
}

// finishRecord must follow the verdict on each record of a scan.
func (c *recordChecker) finishRecord() {
	c.schemas.isFull = c.schemas.bytes > c.formats.cache.capacity/workingSetDivisor
}

// releaseSchemas ends a scan, so that a waiting request retains no evicted schema.
func (c *recordChecker) releaseSchemas() {
	for v := range c.schemas.results {
		c.schemas.results[v] = nil
	}
}
