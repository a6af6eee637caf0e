package registry

import (
	"cmp"
	"slices"
	"strings"
)

// candidate is a client's schema after compilation. Its Text is in the form that a registration
// stores.
type candidate struct {
	Schema
	subject   string
	config    Config
	normalize bool
	compiled  Compiled
	state     *State
	formats   Formats
	// reprinted has the message indexes of the client's text if that may be a reprint of a stored
	// version, and compiled has other indexes. Otherwise it is nil.
	reprinted Compiled
}

// newCandidate validates and compiles a schema. Its direct references must match the filter.
func (s *State) newCandidate(
	subject string, schema Schema, normalize bool, references Filter, f Formats,
) (_ *candidate, err error) {
	c := &candidate{Schema: schema.withDefaults(), subject: subject, config: s.EffectiveConfig(subject), state: s, formats: f}
	c.normalize = normalize || valueOf(c.config.Normalize)
	if err := checkContract(c.Metadata, c.RuleSet); err != nil {
		return nil, err
	}
	if strings.TrimSpace(c.Text) == "" {
		return nil, Errorf(InvalidSchema, "Empty schema: send the schema as a string in the field \"schema\"")
	}
	c.References = slices.Clone(c.References)
	for i, r := range c.References {
		v, err := s.Version(Qualify(ContextOf(subject), r.Subject), r.Version, references)
		if err != nil {
			return nil, missingReference(r)
		}
		c.References[i].Version = v.Number // replaces Latest
	}
	if c.compiled, err = s.Compile(subject, c.Schema, f); err != nil {
		return nil, err
	}
	if err := c.applyProducerIndexes(normalize); err != nil {
		return nil, err
	}
	c.Text = c.compiled.Canonical()
	if c.normalize {
		c.Text, c.References = c.compiled.Normalized(), sortReferences(c.References)
	}
	return c, nil
}

// applyProducerIndexes recompiles the candidate if its producer uses other Protobuf message indexes
// than its text. normalize is the request's parameter, because clients ignore the subject's setting.
func (c *candidate) applyProducerIndexes(normalize bool) error {
	text, err := c.compiled.WithProducerIndexes(normalize)
	if err != nil {
		return Errorf(InvalidSchema, "Invalid schema: cannot assign message indexes: %v", err)
	}
	if text == "" {
		return nil
	}
	if !normalize {
		c.reprinted = c.compiled
	}
	c.Text = text
	c.compiled, err = c.state.Compile(c.subject, c.Schema, c.formats)
	return err
}

func sortReferences(all []Reference) []Reference {
	return slices.Compact(slices.SortedFunc(slices.Values(all), func(a, b Reference) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Name, b.Name))
	}))
}

// Lookup returns the subject's version that equals a schema, regardless of formatting. Omitted
// metadata and rules match any. It fails with SubjectNotFound or SchemaNotFound if no version
// matches.
func (s *State) Lookup(subject string, schema Schema, normalize bool, filter Filter, f Formats) (*Version, error) {
	if First(s.NewestFirst(subject, filter)) == nil {
		return nil, subjectNotFound(subject)
	}
	if strings.TrimSpace(schema.Text) == "" {
		return nil, Errorf(SchemaNotFound, "Schema not found: the field \"schema\" is empty")
	}
	// Identical text needs no compilation, and matches even if only another registry could parse it.
	if v := s.findIdentical(subject, schema.withDefaults(), filter); v != nil {
		return v, nil
	}
	c, err := s.newCandidate(subject, schema, normalize, All, f)
	if err != nil {
		return nil, err
	}
	v, err := c.findEquivalent(filter)
	if v == nil && err == nil {
		c.inheritContract(nil, c.config, 0)
		v, err = c.findEquivalent(filter)
	}
	if v == nil && err == nil {
		err = Errorf(SchemaNotFound, "Schema not found")
	}
	return v, err
}

func (s *State) findIdentical(subject string, schema Schema, filter Filter) *Version {
	return First(Where(s.NewestFirst(subject, filter), func(v *Version) bool { return v.equal(&schema) }))
}

// findEquivalent also finds text that another registry has formatted differently.
func (c *candidate) findEquivalent(filter Filter) (*Version, error) {
	if v := c.state.findIdentical(c.subject, c.Schema, filter); v != nil {
		return v, nil
	}
	v, err := c.findByFingerprint(fingerprintOf(c.compiled), filter)
	if v == nil && err == nil && c.reprinted != nil {
		return c.findByFingerprint(fingerprintOf(c.reprinted), filter)
	}
	return v, err
}

func (c *candidate) findByFingerprint(want *fingerprint, filter Filter) (*Version, error) {
	references := sortReferences(c.References)
	for v := range c.state.NewestFirst(c.subject, filter) {
		if v.Type != c.Type || !slices.Equal(sortReferences(v.References), references) ||
			c.Metadata != nil && !equalJSON(c.Metadata, v.Metadata) || c.RuleSet != nil && !equalJSON(c.RuleSet, v.RuleSet) {
			continue
		}
		got, err := c.state.storedFingerprint(v, c.formats)
		if err != nil {
			return nil, err
		}
		// Karapace sorts JSON keys although its clients do not request normalization.
		storedNormalized := got.identity == want.normalized
		if got.identity == want.identity || storedNormalized || c.normalize && got.normalized == want.normalized {
			return v, nil
		}
	}
	return nil, nil
}
