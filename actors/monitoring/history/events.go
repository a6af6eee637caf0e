package history

import (
	"context"
	"log/slog"
	"slices"
	"strings"
)

// Limits on stored events. Clients control the rate of some events and the length of their names.
const (
	// MaxEvents is the number of events that a node retains.
	MaxEvents     = 500
	maxAttrs      = 24
	maxValueBytes = 256  // exceeds the maximum length of a topic name
	maxEventBytes = 1024 // total for all attributes
)

// eventKey is the attribute that marks a log record as a cluster event.
const eventKey = "event"

// Event is a log record that describes a cluster event.
type Event struct {
	At      int64  `json:"At"`    // Unix milliseconds
	Level   int    `json:"Level"` // a slog.Level
	Kind    string `json:"Kind"`  // such as node.lost
	Message string `json:"Message"`
	Attrs   []Attr `json:"Attrs"`
}

// Attr is an event attribute. A list is stored as one Attr per element.
type Attr struct {
	Key   string `json:"Key"`
	Value string `json:"Value"`
	// Numeric marks numbers, durations and booleans, which cannot contain resource names.
	Numeric   bool `json:"Numeric,omitempty"`
	Truncated bool `json:"Truncated,omitempty"`
}

// addEvent stores e. A full store evicts the oldest event of the most frequent kind, so that a
// burst of rebalances or denials cannot displace a node failure.
func (s *Store) addEvent(e Event) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.counts == nil {
		s.counts = map[string]int{}
	}

	if len(s.events) == MaxEvents {
		highest := 0
		for _, n := range s.counts {
			highest = max(highest, n)
		}
		i := slices.IndexFunc(s.events, func(old Event) bool { return s.counts[old.Kind] == highest })
		s.counts[s.events[i].Kind]--
		s.events = slices.Delete(s.events, i, i+1)
	}

	s.events = append(s.events, e)
	s.counts[e.Kind]++
}

// Handler returns a log handler that stores records of level INFO or higher that have an "event"
// attribute. It flattens attribute groups.
func (s *Store) Handler() slog.Handler { return &handler{store: s} }

type handler struct {
	store *Store
	attrs []slog.Attr
}

func (h *handler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

func (h *handler) WithGroup(string) slog.Handler { return h }

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{store: h.store, attrs: slices.Concat(h.attrs, attrs)}
}

func (h *handler) Handle(_ context.Context, r slog.Record) error {
	attrs := slices.AppendSeq(slices.Clone(h.attrs), r.Attrs)
	i := slices.IndexFunc(attrs, func(a slog.Attr) bool { return a.Key == eventKey })
	if i < 0 {
		return nil
	}

	e := Event{
		At: r.Time.UnixMilli(), Level: int(r.Level),
		Kind: truncate(attrs[i].Value.String()), Message: truncate(r.Message),
	}

	var scalars, elements []Attr
	for _, a := range slices.Delete(attrs, i, i+1) {
		v := a.Value.Resolve()
		list, isList := v.Any().([]string)
		if !isList && a.Key == "topics" { // each name is authorized separately
			list = strings.FieldsFunc(v.String(), func(r rune) bool { return r == ',' })
			isList = true
		}
		if isList {
			for _, element := range list[:min(len(list), maxAttrs)] {
				elements = append(elements, newAttr(a.Key, slog.StringValue(element)))
			}
		} else {
			scalars = append(scalars, newAttr(a.Key, v))
		}
	}

	size := 0
	for _, a := range append(scalars, elements...) { // a long list must not displace other attributes
		size += len(a.Key) + len(a.Value)
		if size > maxEventBytes || len(e.Attrs) == maxAttrs-1 {
			e.Attrs = append(e.Attrs, Attr{Key: a.Key, Truncated: true})
			break
		}
		e.Attrs = append(e.Attrs, a)
	}

	h.store.addEvent(e)
	return nil
}

func newAttr(key string, v slog.Value) Attr {
	text := v.String()

	var numeric bool
	switch v.Kind() {
	case slog.KindString, slog.KindGroup:
		numeric = false
	case slog.KindAny:
		// Named integer types, such as node IDs, have KindAny.
		numeric = strings.Trim(text, "0123456789-[] ") == ""
	default:
		numeric = true
	}

	return Attr{Key: key, Value: truncate(text), Numeric: numeric, Truncated: len(text) > maxValueBytes}
}

// truncate returns a bounded copy of s, which may refer to a large request buffer.
func truncate(s string) string { return strings.Clone(s[:min(len(s), maxValueBytes)]) }
