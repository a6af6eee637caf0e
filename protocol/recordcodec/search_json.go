package recordcodec

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Characters of the JSON syntax.
const (
	whitespace  = " \t\r\n"
	punctuation = "{}[],:"
)

// startsJSON reports whether data starts like a JSON object, array or string.
func startsJSON(data []byte) bool { return startsContainer(data) || bytes.HasPrefix(data, []byte(`"`)) }

// UnescapeJSON replaces the escape sequences in JSON data, such as \u00fc, with their characters.
// It returns data itself if that is not JSON or has no escape sequences.
func UnescapeJSON(data []byte) []byte {
	if !startsJSON(data) || bytes.IndexByte(data, '\\') < 0 {
		return data
	}
	return appendUnescaped(make([]byte, 0, len(data)), data)
}

// appendUnescaped appends text with its escape sequences replaced, and preserves invalid ones. The
// result is never longer than text, so out may be text[:0].
func appendUnescaped(out, text []byte) []byte {
	const escapes, characters = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 || i == len(text)-1 {
			return append(out, text...)
		}
		out, text = append(out, text[:i]...), text[i:]

		r, size := cutUnicodeEscape(text)
		if i := strings.IndexByte(escapes, text[1]); i >= 0 {
			r, size = rune(characters[i]), 2
		} else if size == 0 {
			r, size = '\\', 1
		} else if low, lowSize := cutUnicodeEscape(text[size:]); utf16.DecodeRune(r, low) != utf8.RuneError {
			r, size = utf16.DecodeRune(r, low), size+lowSize
		}
		out, text = utf8.AppendRune(out, r), text[size:]
	}
}

// cutUnicodeEscape decodes \uXXXX at the start of text. size is 0 if text starts otherwise.
func cutUnicodeEscape(text []byte) (r rune, size int) {
	size = len(`\u0000`)
	if len(text) < size || !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0, 0
	}

	var code [2]byte
	if _, err := hex.Decode(code[:], text[2:size]); err != nil {
		return 0, 0
	}
	return rune(code[0])<<8 | rune(code[1]), size
}

// unquote removes one pair of quotes.
func unquote(text []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(`"`)), []byte(`"`))
}

// removeLayout removes the whitespace around JSON punctuation, in place. It also does so within
// strings, because a search text can start inside one.
func removeLayout(text []byte) []byte {
	out := text[:0]
	for {
		i := bytes.IndexAny(text, punctuation)
		if i < 0 {
			return append(out, text...)
		}

		out = append(out, bytes.TrimRight(text[:i], whitespace)...)
		out = append(out, text[i])
		text = bytes.TrimLeft(text[i+1:], whitespace)
	}
}

// compactJSON returns an object or array without layout and escape sequences, or nil for other
// data.
func compactJSON(data []byte) []byte {
	var b bytes.Buffer
	if !startsContainer(data) || json.Compact(&b, data) != nil {
		return nil
	}
	return appendUnescaped(b.Bytes()[:0], b.Bytes())
}

// jsonNumber captures the sign, the integer, the fraction and the exponent.
var jsonNumber = regexp.MustCompile(`^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d{1,9}))?$`)

// canonicalNumber returns the same string for all spellings of a JSON number, such as 5, 5.0 and
// 0.5e1, or "" for other text. A float64 would confuse 64-bit IDs.
func canonicalNumber(text []byte) string {
	const maxBytes = 1000 // bounds the time for a record with a huge value
	parts := jsonNumber.FindStringSubmatch(string(text[:min(len(text), maxBytes)]))
	if parts == nil || len(text) > maxBytes {
		return ""
	}

	sign, fraction := parts[1], parts[3]
	digits := strings.TrimLeft(parts[2]+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return "0"
	}

	exponent, _ := strconv.Atoi(parts[4]) // zero if absent
	return sign + significant + "e" + strconv.Itoa(exponent-len(fraction)+len(digits)-len(significant))
}

// maxWalkDepth bounds the stack of a jsonWalker. It equals the limit of encoding/json.
const maxWalkDepth = 10_000

// jsonWalker searches JSON for a path in a single pass. Unlike encoding/json, it needs no memory
// for the values that it passes, and tolerates invalid ones, such as Python's NaN.
//
// A path has names and array indexes: items.0.sku or items[0].sku. Without an index, as in
// items.sku or items[*].sku, any element can match. A name can itself contain dots.
type jsonWalker struct {
	rest []byte // unread input
	want *term  // nil if the path only has to exist
}

// find reports whether the next value has a match at path. Otherwise, it consumes that value.
func (w *jsonWalker) find(path string, depth int) bool {
	if path == "" {
		return w.want == nil || w.matchesValue()
	}

	path = strings.TrimPrefix(path, ".")
	switch {
	case depth < maxWalkDepth && w.accept('{'):
		return w.findInObject(path, depth)
	case depth < maxWalkDepth && w.accept('['):
		return w.findInArray(path, depth)
	}
	w.nextValue()
	return false
}

// matchesValue consumes a value, and reports whether it or one of its array elements is w.want.
func (w *jsonWalker) matchesValue() bool {
	value := w.nextValue()
	if w.want.equalsJSON(value) {
		return true
	}

	elements := jsonWalker{rest: value}
	for more := elements.accept('['); more; more = elements.accept(',') {
		if w.want.equalsJSON(elements.nextValue()) {
			return true
		}
	}
	return false
}

func (w *jsonWalker) findInObject(path string, depth int) bool {
	for more := true; more; more = w.accept(',') {
		name := unquote(UnescapeJSON(w.nextValue()))
		if !w.accept(':') {
			break
		}

		isPrefix := len(name) <= len(path) && path[:len(name)] == string(name)
		if !isPrefix || !startsStep(path[len(name):]) {
			w.nextValue()
		} else if w.find(path[len(name):], depth+1) {
			return true
		}
	}

	w.accept('}')
	return false
}

func (w *jsonWalker) findInArray(path string, depth int) bool {
	if w.accept(']') {
		return false
	}

	index, path := cutIndex(path)
	for i, more := 0, true; more; i, more = i+1, w.accept(',') {
		if index != anyIndex && index != i {
			w.nextValue()
		} else if w.find(path, depth+1) {
			return true
		}
	}

	w.accept(']')
	return false
}

// startsStep reports whether the remainder of a path is empty or starts with a name or an index.
func startsStep(path string) bool { return path == "" || path[0] == '.' || path[0] == '[' }

const anyIndex = -1

// cutIndex removes an array index from the start of path. It returns anyIndex for a wildcard, or if
// path starts with a name.
func cutIndex(path string) (index int, rest string) {
	const maxDigits = 9
	rest, isBracketed := strings.CutPrefix(path, "[")
	digits := 0
	for ; digits < min(len(rest), maxDigits) && '0' <= rest[digits] && rest[digits] <= '9'; digits++ {
		index = 10*index + int(rest[digits]-'0')
	}

	rest = rest[digits:]
	if digits == 0 {
		index, rest = anyIndex, strings.TrimPrefix(rest, "*")
	}
	if isBracketed {
		rest = strings.TrimPrefix(rest, "]")
	}

	if !startsStep(rest) {
		return anyIndex, path
	}
	return index, rest
}

// accept consumes c if it is the next character after any whitespace.
func (w *jsonWalker) accept(c byte) bool {
	w.skipWhitespace()
	if len(w.rest) == 0 || w.rest[0] != c {
		return false
	}
	w.rest = w.rest[1:]
	return true
}

func (w *jsonWalker) skipWhitespace() {
	for len(w.rest) > 0 && w.rest[0] <= ' ' {
		w.rest = w.rest[1:]
	}
}

// nextValue consumes and returns a value or a member name. It is empty at a delimiter.
func (w *jsonWalker) nextValue() []byte {
	w.skipWhitespace()
	data, end := w.rest, 0
	for depth := 0; end < len(data); end++ {
		c := data[end]
		if depth == 0 && (c <= ' ' || c == ',' || c == ':' || c == '}' || c == ']') {
			break
		}

		switch c {
		case '"':
			end += closingQuote(data[end:])
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}

	w.rest = data[end:]
	return data[:end]
}

// closingQuote returns the index of the last byte of the string at the start of data.
func closingQuote(data []byte) int {
	for i := 1; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return len(data) - 1
}
