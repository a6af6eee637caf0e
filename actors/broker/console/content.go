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
	"github.com/troupe-mq/troupe/protocol/schema"
)

// message is a record as a page shows it: the beginning of what it holds, however much that is.
type message struct {
	Partition     int32
	Offset        int64
	Time          time.Time
	Key, Value    content
	Headers       []header
	Transactional bool
	Producer      int64 // -1: it has no id
	Epoch         int16
	Fate          string // of its transaction, see Aborted
	Unreadable    string // why its batch cannot be read
	Trace         *trace // nil: its producer says of none
}

// trace is where a record belongs for who follows requests through several programs.
type trace struct {
	ID       string
	Recorded bool // by its producer, and so by nodes that trace
}

func traceOf(h batch.Header) *trace {
	if h.Key != tracing.Header {
		return nil
	}
	c, recorded, ok := tracing.ParseTraceparent(h.Value)
	if !ok {
		return nil
	}
	return &trace{hex.EncodeToString(c.Trace[:]), recorded}
}

type header struct {
	Key   string
	Value content
}

// sizes are how many bytes are shown of keys and header values, and of values, and how.
type sizes struct {
	key, value int
	as         string
}

func (s sizes) message(r batch.Record) *message {
	m := &message{Offset: r.Offset, Time: time.UnixMilli(r.Timestamp), Key: contentOf(r.Key, s.key, s.as), Value: contentOf(r.Value, s.value, s.as)}
	for _, h := range r.Headers {
		m.Trace = cmp.Or(m.Trace, traceOf(h))
		m.Headers = append(m.Headers, header{visible(h.Key[:min(len(h.Key), s.key)], false), contentOf(h.Value, s.key, s.as)})
	}
	return m
}

// content is a key or a value for people.
type content struct {
	Is   string // null, empty, JSON, text or hex
	Text string // of the part that is shown
	Size int64  // bytes in all
	Cut  bool   // there is more than is shown

	Decoded string // what its schema makes of it; "": nothing
	named   []byte // the whole of it, if it names a schema: for decode
}

// Ways to show bytes.
const (
	asFits = "" // JSON or text if it is, else hex
	asText = "text"
	asHex  = "hex"
)

func contentOf(b []byte, most int, as string) content {
	c := content{Size: int64(len(b)), Cut: len(b) > most}
	switch head := b[:min(len(b), most)]; {
	case b == nil:
		c.Is = "null"
	case len(b) == 0:
		c.Is = "empty"
	case as == asFits && !c.Cut && (head[0] == '{' || head[0] == '[') && json.Valid(head):
		c.Is, c.Text = "JSON", laidOut(head, 8*most)
	case as == asText || as == asFits && isText(head, c.Cut):
		c.Is, c.Text = "text", visible(string(head), true)
	default:
		c.Is, c.Text = "hex", strings.TrimSuffix(hex.Dump(head), "\n")
	}
	if _, named := schema.Names(b); named && as == asFits && !c.Cut {
		c.named = bytes.Clone(b)
	}
	return c
}

// mostIndented is how deep JSON may be that is set out: brackets in brackets become blanks, most of
// all.
const mostIndented = 50

// laidOut sets out JSON, a value a line, if that has no more than so many bytes.
func laidOut(text []byte, most int) string {
	depth, deepest := 0, 0
	for _, c := range text {
		switch c {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		deepest = max(deepest, depth)
	}
	var pretty bytes.Buffer
	if deepest > mostIndented || json.Indent(&pretty, text, "", "  ") != nil || pretty.Len() > most {
		return visible(string(text), true)
	}
	return visible(pretty.String(), true)
}

// isText reports whether people wrote these bytes. The last letter may be cut off.
func isText(b []byte, cut bool) bool {
	for i := 0; cut && i < utf8.UTFMax && len(b) > 0 && !utf8.Valid(b[max(len(b)-utf8.UTFMax, 0):]); i++ {
		b = b[:len(b)-1]
	}
	if !utf8.Valid(b) {
		return false
	}
	strange := 0
	for _, c := range b {
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			strange++
		}
	}
	return strange*8 <= len(b)
}

// visible writes a string so that everything in it is seen, and nothing moves what stands around
// it: control characters have pictures, what changes the direction of writing or has no width is
// named. Lines stay lines if they may.
func visible(s string, lines bool) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case lines && (r == '\n' || r == '\t'):
			b.WriteRune(r)
		case r < ' ':
			b.WriteRune(0x2400 + r)
		case r == 0x7f:
			b.WriteRune(0x2421)
		case r == 0x200d: // joins what is one picture
			b.WriteRune(r)
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp):
			fmt.Fprintf(&b, "⟨%04X⟩", r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// line is how many letters of a content are shown beside others.
const line = 160

// inOneLine is the content in one line.
func (c content) inOneLine() string {
	text := cmp.Or(c.Decoded, c.Text)
	if c.Is == "hex" && c.Decoded == "" { // the bytes, without where they are and what they look like
		var b strings.Builder
		for row := range strings.Lines(text) {
			if b.Len() < line && len(row) > 58 {
				b.WriteString(strings.TrimSpace(row[10:58]) + " ")
			}
		}
		text = b.String()
	}
	text = strings.ToValidUTF8(text[:min(len(text), 8*line)], "")
	text = strings.Join(strings.Fields(text), " ")
	if letters := []rune(text); len(letters) > line {
		return string(letters[:line]) + "…"
	}
	if c.Cut {
		text += "…"
	}
	return text
}
