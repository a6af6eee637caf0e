package recordcodec

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// Format is the label that users see for the encoding of a key or value.
type Format string

// Formats of data with a schema.
const (
	Avro       Format = "Avro"
	Protobuf   Format = "Protobuf"
	JSONSchema Format = "JSON Schema"
)

// Formats of data without a usable schema.
const (
	Null      Format = "null"
	Empty     Format = "empty"
	PlainJSON Format = "plain JSON" // an object or array
	Text      Format = "text"
	Binary    Format = "binary"
)

// Detect returns the format of data without a schema. truncated means that data is only a prefix.
func Detect(data []byte, truncated bool) Format {
	switch {
	case data == nil:
		return Null
	case len(data) == 0 && !truncated:
		return Empty
	case !truncated && startsContainer(data) && json.Valid(data):
		return PlainJSON
	case isText(data, truncated):
		return Text
	}
	return Binary
}

// startsContainer reports whether data starts like a JSON object or array.
func startsContainer(data []byte) bool {
	data = bytes.TrimLeft(data, whitespace)
	return len(data) > 0 && (data[0] == '{' || data[0] == '[')
}

// isText reports whether b is UTF-8 with few control characters. If truncated is true, the last
// rune may be incomplete.
func isText(b []byte, truncated bool) bool {
	for i := 0; truncated && i < utf8.UTFMax && len(b) > 0; i++ {
		tail := b[max(len(b)-utf8.UTFMax, 0):]
		if utf8.Valid(tail) {
			break
		}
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
