package logqueue

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
)

// Estimated memory of a queued record and of an attribute, excluding their text.
const (
	recordOverheadBytes = 400
	attrOverheadBytes   = 40
)

type handler struct {
	queue *Queue
	// output derives the output handler on the queue's goroutine, because an application's WithAttrs
	// may need a lock that its blocked Handle holds.
	output func() slog.Handler
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.queue.output.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	attrs, size := snapshotAttrs(slices.Collect(r.Attrs))
	queued := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	queued.AddAttrs(attrs...)

	h.queue.enqueue(entry{
		ctx:    context.WithoutCancel(ctx),
		record: queued,
		output: h.output,
		bytes:  recordOverheadBytes + len(r.Message) + size,
	})
	return nil
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs, _ = snapshotAttrs(attrs)
	output := sync.OnceValue(func() slog.Handler { return h.output().WithAttrs(attrs) })
	return &handler{queue: h.queue, output: output}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	output := sync.OnceValue(func() slog.Handler { return h.output().WithGroup(name) })
	return &handler{queue: h.queue, output: output}
}

// snapshotAttrs returns attributes that remain valid if the caller modifies the logged values, and
// their estimated size in bytes.
func snapshotAttrs(attrs []slog.Attr) (copied []slog.Attr, size int) {
	copied = make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		value, n := snapshotValue(a.Value.Resolve())
		copied[i] = slog.Attr{Key: a.Key, Value: value}
		size += attrOverheadBytes + n
	}
	return copied, size
}

func snapshotValue(v slog.Value) (copied slog.Value, size int) {
	switch x := v.Any().(type) {
	case []slog.Attr:
		attrs, size := snapshotAttrs(x)
		return slog.GroupValue(attrs...), size
	case []byte:
		return slog.AnyValue(bytes.Clone(x)), len(x)
	case error, net.Addr: // immutable by convention
		return v, len(v.String())
	}

	switch x := reflect.ValueOf(v.Any()); x.Kind() {
	case reflect.String:
		return v, x.Len()
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice, reflect.Struct:
		isNilPointer := x.Kind() == reflect.Pointer && x.IsNil()
		if v.Kind() == slog.KindAny && !isNilPointer {
			f := formatValue(v.Any())
			return slog.AnyValue(f), len(f.text) + len(f.json)
		}
	}
	return v, 0
}

// formattedValue is a composite value as slog's text and JSON handlers would format it.
type formattedValue struct {
	text    string
	json    []byte
	jsonErr error
}

func formatValue(v any) formattedValue {
	f := formattedValue{text: fmt.Sprintf("%+v", v)}
	if m, ok := v.(encoding.TextMarshaler); ok {
		if text, err := m.MarshalText(); err == nil {
			f.text = string(text)
		}
	}

	f.json, f.jsonErr = json.Marshal(v)
	return f
}

// String implements fmt.Stringer.
func (f formattedValue) String() string { return f.text }

// MarshalJSON implements json.Marshaler.
func (f formattedValue) MarshalJSON() ([]byte, error) { return f.json, f.jsonErr }
