package registry

import (
	"cmp"
	"crypto/sha256"
	"errors"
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
	submitted Compiled // the client's text
	compiled  Compiled // submitted, with the Protobuf message indexes of its producer
	state     *State
	formats   Formats
}

// newCandidate validates and compiles a schema. Its direct references must match the filter.
func (s *State) newCandidate(
	subject string, schema Schema, q Search, references Filter, f Formats,
) (*candidate, error) {
	c := &candidate{
		Schema:  schema.withDefaults(),
		subject: subject,
		config:  s.EffectiveConfig(subject),
		state:   s,
		formats: f,
	}
	c.normalize = q.Normalize || valueOf(c.config.Normalize)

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

	var err error
	if c.submitted, err = s.Compile(subject, c.Schema, f); err != nil {
		return nil, err
	}
	if err := c.applyProducerIndexes(q); err != nil {
		return nil, err
	}

	c.Text = c.compiled.Canonical()
	if c.normalize {
		c.Text = c.compiled.Normalized()

		// The first reference with a name applies, so sorting must not select different schemas.
		if sorted := sortReferences(c.References); s.resolveEqually(subject, sorted, c.References) {
			c.References = sorted
		}
	}
	return c, nil
}

// applyProducerIndexes recompiles the candidate if its producer uses other Protobuf message indexes
// than its text.
func (c *candidate) applyProducerIndexes(q Search) error {
	c.compiled = c.submitted
	text, err := c.submitted.WithProducerIndexes(q.Client.countedMaps(c.Schema, q.Normalize))
	if err != nil {
		return Errorf(InvalidSchema, "Invalid schema: cannot assign message indexes: %v", err)
	}
	if text == "" {
		return nil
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

// Search holds the parameters of a Lookup.
type Search struct {
	Filter      Filter
	Normalize   bool // the request's parameter
	Client      Client
	registering bool // the caller adds a version if none matches
}

// Lookup returns the subject's version that has the structure and message indexes of a schema.
// Omitted metadata and rules match any. It fails with SubjectNotFound or SchemaNotFound if no version
// matches.
func (s *State) Lookup(subject string, schema Schema, q Search, f Formats) (*Version, error) {
	if First(s.NewestFirst(subject, q.Filter)) == nil {
		return nil, subjectNotFound(subject)
	}
	if strings.TrimSpace(schema.Text) == "" {
		return nil, Errorf(SchemaNotFound, "Schema not found: the field \"schema\" is empty")
	}

	// Identical text needs no compilation, and matches even if only another registry could parse it.
	// The exception is text whose message indexes depend on the request.
	mayRenumber := q.Normalize && schema.mayHaveMapEntries()
	if v := s.findIdentical(subject, schema.withDefaults(), q.Filter); v != nil && !mayRenumber {
		return v, nil
	}

	c, err := s.newCandidate(subject, schema, q, All, f)
	if err != nil {
		return nil, err
	}
	v, err := c.findEquivalent(q)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == SchemaNotFound {
		// A registration would have added the configured default and override contract.
		c.inheritContract(nil, c.config, 0)
		return c.findEquivalent(q)
	}
	return v, err
}

func (s *State) findIdentical(subject string, schema Schema, filter Filter) *Version {
	return First(Where(s.NewestFirst(subject, filter), func(v *Version) bool { return v.equal(&schema) }))
}

// distance orders the ways in which a version can match a candidate.
type distance int

const (
	sameStructure distance = iota
	movedMaps
	sameNormalized
	withoutOptions
	otherIndexes   // not a match
	otherStructure // not a match
)

// findEquivalent returns the newest of the closest matches, or fails with SchemaNotFound.
func (c *candidate) findEquivalent(q Search) (*Version, error) {
	if v := c.state.findIdentical(c.subject, c.Schema, q.Filter); v != nil {
		return v, nil
	}

	var closest *Version
	minDistance := otherStructure
	for v := range Where(c.state.NewestFirst(c.subject, q.Filter), c.matchesAttributes) {
		stored, err := c.state.storedFingerprint(v, c.formats)
		if err != nil {
			return nil, err
		}
		d := max(c.compareStructure(stored), c.compareIndexes(stored, q))
		// Only the fingerprint of an Avro schema covers its references.
		if d < minDistance && (c.Type == Avro || c.state.resolveEqually(c.subject, c.References, v.References)) {
			closest, minDistance = v, d
		}
		if minDistance == sameStructure {
			break
		}
	}

	switch minDistance {
	case otherStructure:
		return nil, Errorf(SchemaNotFound, "Schema not found")
	case otherIndexes:
		// The request does not name the record type, so even a producer of only top-level
		// messages cannot receive this ID.
		return nil, Errorf(SchemaNotFound, "Schema not found: version %d has the same types, but assigns other indexes to "+
			"nested messages; let this client register its schema, or declare nested messages before map fields",
			closest.Number)
	}
	return closest, nil
}

// matchesAttributes compares everything except the text.
func (c *candidate) matchesAttributes(v *Version) bool {
	// Avro libraries print the definitions of referenced types, which the fingerprint covers.
	resolved := c.Type == Avro && len(c.References) == 0
	if v.Type != c.Type {
		return false
	}
	if !resolved && !slices.Equal(sortReferences(v.References), sortReferences(c.References)) {
		return false
	}

	matchesMetadata := c.Metadata == nil || equalJSON(c.Metadata, v.Metadata)
	return matchesMetadata && (c.RuleSet == nil || equalJSON(c.RuleSet, v.RuleSet))
}

func (c *candidate) compareStructure(stored *fingerprint) distance {
	matches := func(plain, normalized [sha256.Size]byte) bool {
		// Karapace sorts JSON keys although its clients do not request normalization.
		return stored.plain == plain || stored.plain == normalized || (c.normalize && stored.normalized == normalized)
	}

	switch plain, normalized := c.submitted.Identity(); {
	case stored.plain == plain:
		return sameStructure
	case matches(plain, normalized):
		return sameNormalized
	case matches(c.submitted.InheritedIdentity()):
		return withoutOptions
	}
	return otherStructure
}

func (c *candidate) compareIndexes(stored *fingerprint, q Search) distance {
	if producer, _ := c.compiled.MessageIndexes(); stored.indexes == producer {
		return sameStructure
	}

	// Printers such as Wire move map fields before nested messages. A lookup may contain such a print of
	// the stored text, and Confluent's registry may have stored such a print of the submitted text.
	blocks, ambiguous := c.submitted.MessageIndexes()
	if ambiguous && stored.indexes == blocks && (!q.registering || stored.ambiguous) {
		return movedMaps
	}
	return otherIndexes
}
