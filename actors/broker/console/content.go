package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// message is a record prepared for display, with its key, value and headers truncated.
type message struct {
	Partition     int32
	Offset        int64
	Time          time.Time
	Key, Value    content
	Headers       []header
	Transactional bool
	Producer      int64 // producer ID, or -1
	Epoch         int16
	TxnStatus     string        // TxnAborted, TxnOpen, TxnBlocked or empty
	Unreadable    string        // batch decoding error, if any
	Trace         *traceContext // nil without a valid traceparent header
}

// traceContext identifies the distributed trace that a record belongs to.
type traceContext struct {
	ID      string
	Sampled bool // the producer's sampling decision, which nodes follow
}

func parseTraceHeader(h batch.Header) *traceContext {
	if h.Key != tracing.Header {
		return nil
	}
	c, sampled, ok := tracing.ParseTraceparent(h.Value)
	if !ok {
		return nil
	}
	return &traceContext{hex.EncodeToString(c.Trace[:]), sampled}
}

type header struct {
	Key   string
	Value content
}

// displayOptions specifies the format and truncation of records. maxKeyBytes also applies to
// headers.
type displayOptions struct {
	maxKeyBytes, maxValueBytes int
	format                     string
}

func (o displayOptions) newMessage(r batch.Record) *message {
	m := &message{
		Offset: r.Offset,
		Time:   time.UnixMilli(r.Timestamp),
		Key:    formatContent(r.Key, o.maxKeyBytes, o.format),
		Value:  formatContent(r.Value, o.maxValueBytes, o.format),
	}
	for _, h := range r.Headers {
		if o.format == formatAuto && len(h.Value) <= o.maxKeyBytes {
			switch h.Key {
			case "__key_schema_id":
				m.Key.setSchemaHeader(h.Value, r.Key)
			case "__value_schema_id":
				m.Value.setSchemaHeader(h.Value, r.Value)
			}
		}
		m.Trace = cmp.Or(m.Trace, parseTraceHeader(h))
		m.Headers = append(m.Headers, header{
			escapeControlChars(h.Key[:min(len(h.Key), o.maxKeyBytes)], false),
			formatContent(h.Value, o.maxKeyBytes, o.format),
		})
	}
	return m
}

// content is a key or value formatted for display.
type content struct {
	Format    string // null, empty, JSON, text or hex
	Text      string // formatted, possibly truncated data
	Size      int64  // original size in bytes
	Truncated bool   // Text covers only a prefix

	Decoded string // JSON decoded with the schema, if any
	encoded []byte // complete data with a schema ID, awaiting decodeWithSchema
}

// Display formats for keys and values.
const (
	formatAuto = "" // JSON or text if valid, otherwise hex
	formatText = "text"
	formatHex  = "hex"
)

func formatContent(b []byte, maxSize int, format string) content {
	c := content{Size: int64(len(b)), Truncated: len(b) > maxSize}
	switch head := b[:min(len(b), maxSize)]; {
	case b == nil:
		c.Format = "null"
	case len(b) == 0:
		c.Format = "empty"
	case format == formatAuto && !c.Truncated && (head[0] == '{' || head[0] == '[') && json.Valid(head):
		c.Format, c.Text = "JSON", indentJSON(head, 8*maxSize)
	case format == formatText || format == formatAuto && isText(head, c.Truncated):
		c.Format, c.Text = "text", escapeControlChars(string(head), true)
	default:
		c.Format, c.Text = "hex", strings.TrimSuffix(hex.Dump(head), "\n")
	}
	if hasSchemaID(b) && format == formatAuto && !c.Truncated {
		c.encoded = bytes.Clone(b)
	}
	return c
}

// maxIndentDepth is the maximum nesting depth of indented JSON. Deeper nesting would produce mostly
// whitespace.
const maxIndentDepth = 50

// indentJSON pretty-prints JSON, unless it is too deeply nested or the result would exceed maxSize
// bytes.
func indentJSON(text []byte, maxSize int) string {
	depth, maxDepth := 0, 0
	for _, c := range text {
		switch c {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		maxDepth = max(maxDepth, depth)
	}
	var pretty bytes.Buffer
	if maxDepth > maxIndentDepth || json.Indent(&pretty, text, "", "  ") != nil || pretty.Len() > maxSize {
		return escapeControlChars(string(text), true)
	}
	return escapeControlChars(pretty.String(), true)
}

// isText reports whether b is UTF-8 with few control characters. If truncated is true, the last
// rune may be incomplete.
func isText(b []byte, truncated bool) bool {
	for i := 0; truncated && i < utf8.UTFMax && len(b) > 0 && !utf8.Valid(b[max(len(b)-utf8.UTFMax, 0):]); i++ {
		b = b[:len(b)-1]
	}
	if !utf8.Valid(b) {
		return false
	}
	controlChars := 0
	for _, c := range b {
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			controlChars++
		}
	}
	return controlChars*8 <= len(b)
}

// escapeControlChars replaces ASCII control characters with Unicode control pictures, and
// bidirectional or zero-width characters with their code points, so that s cannot hide or reorder
// text. If keepNewlines is true, it preserves newlines and tabs.
func escapeControlChars(s string, keepNewlines bool) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case keepNewlines && (r == '\n' || r == '\t'):
			b.WriteRune(r)
		case r < ' ':
			b.WriteRune(0x2400 + r)
		case r == 0x7f:
			b.WriteRune(0x2421)
		case r == 0x200d: // zero-width joiner, needed for emoji
			b.WriteRune(r)
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp):
			fmt.Fprintf(&b, "⟨%04X⟩", r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// maxPreviewRunes is the maximum length of a one-line preview.
const maxPreviewRunes = 160

// oneLinePreview returns the content shortened to a single line.
func (c content) oneLinePreview() string {
	text := cmp.Or(c.Decoded, c.Text)
	if c.Format == "hex" && c.Decoded == "" { // omit the dump's offset and ASCII columns
		var b strings.Builder
		for row := range strings.Lines(text) {
			if b.Len() < maxPreviewRunes && len(row) > 58 {
				b.WriteString(strings.TrimSpace(row[10:58]) + " ")
			}
		}
		text = b.String()
	}
	text = strings.ToValidUTF8(text[:min(len(text), 8*maxPreviewRunes)], "")
	text = strings.Join(strings.Fields(text), " ")
	if runes := []rune(text); len(runes) > maxPreviewRunes {
		return string(runes[:maxPreviewRunes]) + "…"
	}
	if c.Truncated {
		text += "…"
	}
	return text
}
