package recordcodec

import (
	"bytes"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// term is text that a user searches for. Users copy it from a page as often as they type it, so it
// also stands for the data that the console displays that way: control characters as symbols,
// binary data in hex, and JSON with any layout and any escape sequences.
type term struct {
	spellings [][]byte // as typed, and with its control symbols replaced, if it has any
	binary    []byte   // nil unless the text is hex, such as "00 2a"

	unescaped []byte // with its JSON escape sequences replaced
	flattened []byte // unescaped, without layout
	compacted []byte // see compactJSON; nil unless the text is a JSON object or array
	number    string // see canonicalNumber
	hasLayout bool   // the text has whitespace or punctuation
}

var (
	// controlSymbol matches the console's representation of a control or invisible character.
	controlSymbol = regexp.MustCompile(`[\x{2400}-\x{241f}\x{2421}]|⟨[0-9A-F]{4,6}⟩`)
	// hexBytes requires two bytes, because a single byte cannot be told from a number.
	hexBytes = regexp.MustCompile(`^ *[0-9a-fA-F]{2}( +[0-9a-fA-F]{2})+ *$`)
)

func newTerm(text string) term {
	t := term{
		spellings: [][]byte{[]byte(text)},
		unescaped: appendUnescaped(nil, []byte(text)),
		compacted: compactJSON([]byte(text)),
		number:    canonicalNumber([]byte(text)),
		hasLayout: strings.ContainsAny(text, whitespace+punctuation),
	}
	t.flattened = removeLayout(bytes.Clone(t.unescaped))

	if plain := controlSymbol.ReplaceAllStringFunc(text, controlCharOf); plain != text {
		t.spellings = append(t.spellings, []byte(plain))
	}
	if hexBytes.MatchString(text) {
		t.binary, _ = hex.DecodeString(strings.ReplaceAll(text, " ", "")) // validated above
	}
	return t
}

// controlCharOf returns the character that a match of controlSymbol represents.
func controlCharOf(symbol string) string {
	if code, err := strconv.ParseInt(strings.Trim(symbol, "⟨⟩"), 16, 32); err == nil {
		return string(rune(code))
	}
	if symbol == "\u2421" {
		return "\x7f"
	}
	return string([]rune(symbol)[0] - 0x2400)
}

// matchesBytes compares data with the spellings that do not depend on JSON.
func (t *term) matchesBytes(data []byte, compare func(data, want []byte) bool) bool {
	if slices.ContainsFunc(t.spellings, func(want []byte) bool { return compare(data, want) }) {
		return true
	}
	return t.binary != nil && compare(data, t.binary) && Detect(data) == Binary
}

// occursIn reports whether t is a part of data.
func (t *term) occursIn(data []byte) bool {
	if t.matchesBytes(data, bytes.Contains) {
		return true
	}
	if !startsJSON(data) {
		return false
	}

	// A backslash in the text can start an escape sequence or be literal, as in a Windows path.
	unescaped := UnescapeJSON(data)
	if bytes.Contains(unescaped, t.unescaped) || t.matchesBytes(unescaped, bytes.Contains) {
		return true
	}
	if !t.hasLayout {
		return false
	}

	if len(unescaped) == len(data) { // not a copy yet
		unescaped = bytes.Clone(data)
	}
	return bytes.Contains(removeLayout(unescaped), t.flattened)
}

// equalsData reports whether t is the whole of stored data.
func (t *term) equalsData(data []byte) bool {
	return t.matchesBytes(data, bytes.Equal) || (t.compacted != nil && bytes.Equal(compactJSON(data), t.compacted))
}

// equalsJSON reports whether t is the JSON value. The quotes of a string are optional. Numbers are
// compared by their exact value.
func (t *term) equalsJSON(value []byte) bool {
	if len(value) == 0 {
		return false
	}
	if t.equalsData(value) {
		return true
	}
	if value[0] != '"' {
		return t.number != "" && canonicalNumber(value) == t.number
	}

	quoted := UnescapeJSON(value)
	unquoted := unquote(quoted)
	return t.matchesBytes(unquoted, bytes.Equal) || bytes.Equal(unquoted, t.unescaped) || bytes.Equal(quoted, t.unescaped)
}
