package recordcodec

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Filter selects records that satisfy all of its nonzero conditions. Users may type the data as it
// is stored or as it is displayed; see term.
type Filter struct {
	Key    string // the whole key; the quotes of a decoded string are optional
	Text   string // part of the key, the value or a header
	Header string // NAME or NAME=VALUE
	Field  string // PATH or PATH=VALUE in the key or the value; see jsonWalker for PATH

	Since time.Time // earliest timestamp
	Until time.Time // exclusive end of the timestamps
}

// IsZero reports whether f has no conditions.
func (f Filter) IsZero() bool { return f == Filter{} }

// SearchesKey reports whether the result of f can depend on the decoded key.
func (f Filter) SearchesKey() bool { return f.Key != "" || f.SearchesValue() }

// SearchesValue reports whether the result of f can depend on the decoded value.
func (f Filter) SearchesValue() bool { return f.Text != "" || f.Field != "" }

// IncludesTime reports whether a timestamp in Unix milliseconds is within the time range of f.
func (f Filter) IncludesTime(ms int64) bool {
	return (f.Since.IsZero() || ms >= f.Since.UnixMilli()) && (f.Until.IsZero() || ms < f.Until.UnixMilli())
}

// otherOperator matches the part of an unsupported comparison that precedes any "=". A colon before
// a letter belongs to a name, as in dc:title.
var otherOperator = regexp.MustCompile(`[<>]|!$|:[ "]|:-?[\d.]+$`)

// Validate rejects the conditions that would find nothing although the user expects matches.
func (f Filter) Validate() error {
	if !f.Since.IsZero() && !f.Until.IsZero() && !f.Since.Before(f.Until) {
		return fmt.Errorf("the end time %s must be after the start time %s",
			f.Until.UTC().Format(time.RFC3339), f.Since.UTC().Format(time.RFC3339))
	}

	path, value, _ := strings.Cut(f.Field, "=")
	if otherOperator.MatchString(path) || strings.HasPrefix(value, "=") {
		return fmt.Errorf("invalid field condition %q: the only comparison is PATH=VALUE, such as customer.id=7", f.Field)
	}
	return nil
}

// Matcher is a Filter that is prepared for many records. It is safe for concurrent use.
type Matcher struct {
	Filter
	key, text     term
	header, field namedCondition
}

// namedCondition is NAME or NAME=VALUE.
type namedCondition struct {
	name  string
	value *term // nil if any value matches
}

func parseNamedCondition(s string) namedCondition {
	name, value, hasValue := strings.Cut(s, "=")
	c := namedCondition{name: strings.TrimSpace(name)}
	if hasValue {
		c.value = new(newTerm(strings.TrimSpace(value)))
	}
	return c
}

// NewMatcher prepares f.
func NewMatcher(f Filter) *Matcher {
	return &Matcher{
		Filter: f,
		key:    newTerm(f.Key),
		text:   newTerm(f.Text),
		header: parseNamedCondition(f.Header),
		field:  parseNamedCondition(f.Field),
	}
}

// Matches reports whether r satisfies the filter, either as stored or with its decoded key and
// value. It searches data of any size in linear time, with at most one temporary copy of it.
func (m *Matcher) Matches(r batch.Record, key, value Decoded) bool {
	if !m.IncludesTime(r.Timestamp) {
		return false
	}
	if m.Key != "" && !m.key.equalsData(r.Key) && !m.key.equalsJSON(key.JSON) {
		return false
	}
	if m.Header != "" && !slices.ContainsFunc(r.Headers, m.matchesHeader) {
		return false
	}

	forms := [][]byte{value.JSON, key.JSON, r.Value, r.Key}
	if m.Field != "" && !slices.ContainsFunc(forms, m.hasField) {
		return false
	}

	return m.Text == "" || slices.ContainsFunc(forms, m.text.occursIn) ||
		slices.ContainsFunc(r.Headers, func(h batch.Header) bool {
			return m.text.occursIn([]byte(h.Key)) || m.text.occursIn(h.Value)
		})
}

func (m *Matcher) matchesHeader(h batch.Header) bool {
	if strings.TrimSpace(h.Key) != m.header.name {
		return false
	}

	// The condition has lost its surrounding spaces, which a page does not display either.
	want := m.header.value
	return want == nil || want.equalsData(h.Value) || want.equalsData(bytes.TrimSpace(h.Value))
}

func (m *Matcher) hasField(data []byte) bool {
	if !startsContainer(data) {
		return false
	}

	// JSONPath starts a path with "$." and jq with ".".
	path := m.field.name
	if strings.HasPrefix(path, "$.") || strings.HasPrefix(path, "$[") {
		path = path[1:]
	}

	w := jsonWalker{rest: data, want: m.field.value}
	return w.find(path, 0)
}
