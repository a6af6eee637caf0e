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

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// message is a record prepared for display, with its key, value and headers truncated.
type message struct {
	Partition     int32
	Offset        int64
	Time          time.Time
	Key, Value    content
	Headers       []header
	MoreHeaders   bool // the record has more than maxHeadersShown headers
	Transactional bool
	Producer      int64 // producer ID, or -1
	Epoch         int16
	TxnStatus     string        // TxnAborted, TxnOpen, TxnBlocked or empty
	Unreadable    string        // batch decoding error, if any
	Trace         *traceContext // nil without a valid traceparent header

	excerpt   *recordExcerpt // nil after the message is formatted or excluded from the page
	preceding scanTally      // records that its cursor passed before it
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
	return &traceContext{ID: hex.EncodeToString(c.Trace[:]), Sampled: sampled}
}

type header struct {
	Key   string
	Value content
}

// displayOptions specifies the format and truncation of records. The larger limit also applies to
// each header.
type displayOptions struct {
	maxKeyBytes, maxValueBytes int
	format                     string
}

// content is a key or value formatted for display.
type content struct {
	Format    string // null, empty, JSON, text or hex
	Text      string // formatted, possibly truncated data
	Size      int64  // original size in bytes
	Truncated bool   // Text covers only a prefix

	Label   recordcodec.Format // empty for null and empty data, or if the user selected a format
	Decoded string             // JSON decoded with the schema, if any
	stored  recordcodec.Field  // input of decode
}

// Display formats for keys and values.
const (
	formatAuto = "" // JSON or text if valid, otherwise hex
	formatText = "text"
	formatHex  = "hex"
)

// formatContent formats e. It indents JSON if the result has at most maxIndentedBytes.
func formatContent(e excerpt, maxIndentedBytes int, format string) content {
	c := content{Size: int64(e.size), Truncated: e.isTruncated()}
	switch {
	case e.format == recordcodec.Null || e.format == recordcodec.Empty:
		c.Format = string(e.format)
		return c
	case format == formatAuto && e.format == recordcodec.PlainJSON:
		c.Format = "JSON"
		c.Text = indentJSON(e.head, maxIndentedBytes)
	case format == formatText || (format == formatAuto && e.format == recordcodec.Text):
		c.Format = "text"
		c.Text = escapeControlChars(string(e.head), true)
	default:
		c.Format = "hex"
		c.Text = strings.TrimSuffix(hex.Dump(e.head), "\n")
	}

	if format == formatAuto {
		c.Label = e.format
	}
	return c
}

const (
	// maxIndentDepth is the maximum nesting depth of indented JSON. Deeper nesting would produce mostly
	// whitespace.
	maxIndentDepth = 50
	// maxIndentFactor is the factor by which indented JSON may exceed the limits in displayOptions.
	maxIndentFactor = 8
	jsonIndent      = "  "
)

// indentJSON pretty-prints JSON, unless it is too deeply nested or the result could exceed maxSize
// bytes.
func indentJSON(text []byte, maxSize int) string {
	var pretty bytes.Buffer
	if canIndent(text, maxSize) && json.Indent(&pretty, text, "", jsonIndent) == nil {
		text = pretty.Bytes()
	}
	return escapeControlChars(string(text), true)
}

// canIndent checks the limits of indentJSON in advance, because json.Indent has no output limit.
// It overestimates the size of empty containers and existing whitespace.
func canIndent(text []byte, maxSize int) bool {
	size, depth := len(text), 0
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString:
			if c == '\\' {
				i++
			}
		case c == ':':
			size++
		case c == '{', c == '[':
			depth++
			size += 1 + depth*len(jsonIndent)
		case c == '}', c == ']':
			depth--
			size += 1 + depth*len(jsonIndent)
		case c == ',':
			size += 1 + depth*len(jsonIndent)
		}

		if depth > maxIndentDepth || size > maxSize {
			return false
		}
	}
	return true
}

// escapeControlChars replaces ASCII control characters with Unicode control pictures, and
// bidirectional or zero-width characters with their code points, so that s cannot hide or reorder
// text. If keepNewlines is true, it preserves newlines and tabs. recordcodec.Filter accepts these
// replacements in a search.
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

// ExceedsPreview reports whether oneLinePreview omits data or line breaks.
func (c content) ExceedsPreview() bool {
	hasLines := c.Format == "text" && strings.Contains(c.Text, "\n")
	return hasLines || c.Truncated || strings.HasSuffix(c.oneLinePreview(), "…")
}

// oneLinePreview returns the content shortened to a single line.
func (c content) oneLinePreview() string {
	text := cmp.Or(c.Decoded, c.Text)
	if c.Format == "hex" && c.Decoded == "" { // omit the dump's offset and ASCII columns
		const hexStart, hexEnd = 10, 58 // columns in a line of hex.Dump
		var b strings.Builder
		for row := range strings.Lines(text) {
			if b.Len() < maxPreviewRunes && len(row) > hexEnd {
				b.WriteString(strings.TrimSpace(row[hexStart:hexEnd]) + " ")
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
