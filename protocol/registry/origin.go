package registry

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// maxHistory limits MergeOptions.History. A subject that lags further counts as divergent.
const maxHistory = 100

// Origin is the state of another registry's log, from which a recovery merges the missing schemas.
// It is not safe for concurrent use.
type Origin struct {
	*State
	// Restore marks a backup, whose merge also recovers the subjects that the destination has deleted.
	Restore bool

	from   int64
	copied *State // the state before offset from; nil until the log reaches that offset
}

// NewOrigin returns the Origin for an empty log. The destination has already received the records
// before offset from, so their versions are merged only as references.
func NewOrigin(from int64) *Origin { return &Origin{State: NewState(), from: from} }

// Load applies the next record batches of the log. It fails if a batch cannot be decoded, or if the
// state exceeds maxBytes.
func (o *Origin) Load(batches []byte, maxBytes int64) error {
	for b, rest, ok := batch.Next(batches); ok; b, rest, ok = batch.Next(rest) {
		if b.Control() {
			continue
		}

		err := b.Each(func(r batch.Record) bool {
			if o.copied == nil && r.Offset >= o.from {
				o.copied = o.Snapshot()
			}
			_ = o.Apply(Record{Key: r.Key, Value: r.Value, Offset: r.Offset}) // Registries skip malformed records.
			return true
		})
		if err != nil {
			return fmt.Errorf("decode the schemas at offset %d: %w", b.BaseOffset(), err)
		}

		if o.Usage().Total() > maxBytes {
			return fmt.Errorf("the schemas exceed the registry's capacity of %d bytes", maxBytes)
		}
	}
	return nil
}

// Selected is a version of an Origin, together with its subject in the destination.
type Selected struct {
	Version *Version
	Subject string
}

// SelectAll returns the versions that the destination has not received.
func (o *Origin) SelectAll() (all []Selected) {
	copied := cmp.Or(o.copied, o.State)
	for v := range o.bySubject.Scan {
		if copied.ByIDInSubject(v.ID, v.Subject) == nil {
			all = append(all, Selected{Version: v, Subject: v.Subject})
		}
	}
	return all
}

// Select returns the versions of a subject, which has the syntax of [State.Identified]. An
// unqualified name matches in every context. newName, unless it is empty, replaces the name.
func (o *Origin) Select(subject, newName string) (all []Selected) {
	subject, isPrefix := strings.CutSuffix(subject, "*")
	for _, context := range o.Contexts() {
		qualified := Qualify(context, subject)
		versions := o.Versions(o.ResolveAlias(qualified), All)
		if isPrefix {
			versions = slices.Collect(o.WithPrefix(qualified, All))
		}

		for _, v := range versions {
			_, name := SplitSubject(v.Subject)
			all = append(all, Selected{Version: v, Subject: v.context + cmp.Or(newName, name)})
		}
	}
	return all
}

// Merged describes a version that the destination lacked.
type Merged struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"` // in the origin
	ID      int32  `json:"id"`
	// Conflict is set if the destination cannot decode all records that use the version.
	Conflict bool   `json:"conflict"`
	Result   string `json:"result"`
}

func (m Merged) String() string {
	return fmt.Sprintf("schema %d (version %d of subject %.200q): %s", m.ID, m.Version, m.Subject, m.Result)
}

// Executor executes a Merge command in the destination.
type Executor func(Command) (Result, error)

// MergeInto adds the selected versions and their references to a registry, with their original IDs.
// It replaces no existing schema, so it can be repeated after an error. Conflicts are part of the
// result. See MergeOptions for related.
func (o *Origin) MergeInto(execute Executor, selected []Selected, related bool) ([]Merged, error) {
	m := merger{
		origin: o, execute: execute, related: related, pending: slices.Clone(selected),
		numbers: make(map[Selected]int32), created: make(map[string]bool),
	}

	// The newest versions come first, so that an interruption cannot leave an old one as the latest.
	for len(m.pending) > 0 {
		s := m.pending[len(m.pending)-1]
		m.pending = m.pending[:len(m.pending)-1]
		if _, err := m.merge(s); err != nil {
			return m.report, err
		}
	}
	return m.report, nil
}

// merger is the state of one call of MergeInto.
type merger struct {
	origin  *Origin
	execute Executor
	related bool
	pending []Selected         // a stack
	numbers map[Selected]int32 // results of merge
	created map[string]bool    // subjects
	report  []Merged
}

// merge returns the number of a version in the destination, or 0 after a conflict.
func (m *merger) merge(s Selected) (int32, error) {
	if number, visited := m.numbers[s]; visited {
		return number, nil
	}
	m.numbers[s] = 0 // ends a cycle of references

	v := s.Version
	c := Command{Operation: Merge, Subject: s.Subject, Version: v.Number, ID: v.ID, GUID: v.GUID, Schema: v.Schema}

	// The destination may renumber a referenced version, so the references are merged first.
	c.Schema.References = slices.Clone(v.References)
	for i, r := range v.References {
		number, err := m.mergeReference(r.target(v.context))
		if err != nil {
			return 0, err
		}
		if number == 0 {
			m.reportf(s, true, "not merged, because its reference %.200q was not merged", r.Name)
			return 0, nil
		}
		c.Schema.References[i].Version = number
	}

	c.Merge = MergeOptions{
		Deleted: v.Deleted, NewSubject: m.created[s.Subject], Related: m.related,
		Restore: m.origin.Restore, History: m.origin.history(v.Subject),
	}
	result, err := m.execute(c)
	if e, ok := errors.AsType[*Error](err); ok && slices.Contains(conflictCodes, e.Code) {
		m.reportf(s, true, "not merged: %v", e)
		return 0, nil
	} else if err != nil {
		return 0, fmt.Errorf("merge version %d of subject %.200q: %w", v.Number, s.Subject, err)
	}

	m.record(s, result)
	return m.numbers[s], nil
}

func (o *Origin) history(subject string) (guids []uuid.UUID) {
	for v := range o.NewestFirst(subject, All) {
		guids = append(guids, v.GUID)
		if len(guids) == maxHistory {
			break
		}
	}
	return guids
}

// conflictCodes are the errors that repeating a merge cannot resolve.
var conflictCodes = []Code{IDMismatch, InvalidSchema, InvalidSubject, SchemaTooLarge}

func (m *merger) mergeReference(k key) (int32, error) {
	if target := m.origin.versionAt(k); target != nil {
		return m.merge(Selected{Version: target, Subject: target.Subject})
	}
	return 0, nil
}

func (m *merger) record(s Selected, r Result) {
	m.numbers[s] = r.Version.Number
	if r.Merged == AddedSubject {
		m.created[s.Subject] = true
		// A referenced version would otherwise become the latest version of its subject.
		if latest := First(m.origin.NewestFirst(s.Version.Subject, Live)); latest != nil && !r.Version.Deleted {
			m.pending = append(m.pending, Selected{Version: latest, Subject: s.Subject})
		}
	}

	switch {
	case r.Version.GUID != s.Version.GUID:
		m.reportf(s, true, "available by its ID, but not by its GUID %s", s.Version.GUID)
	case r.Merged == "":
		// The destination already had the version, so there is nothing to report.
	case r.Version.Deleted:
		m.reportf(s, false, "merged as the soft-deleted version %d", r.Version.Number)
	default:
		m.reportf(s, false, "merged as version %d", r.Version.Number)
	}
}

func (m *merger) reportf(s Selected, conflict bool, format string, args ...any) {
	m.report = append(m.report, Merged{
		Subject:  s.Subject,
		Version:  s.Version.Number,
		ID:       s.Version.ID,
		Conflict: conflict,
		Result:   fmt.Sprintf(format, args...),
	})
}

// SkipPresent returns an Executor that calls execute only for the versions that s lacks.
func (s *State) SkipPresent(execute Executor) Executor {
	return func(c Command) (Result, error) {
		if result, records, err := s.Decide(c, Environment{}); err == nil && len(records) == 0 {
			return result, nil
		}
		return execute(c)
	}
}
