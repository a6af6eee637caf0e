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

// Detect returns the format of data without a schema.
func Detect(data []byte) Format {
	switch {
	case data == nil:
		return Null
	case len(data) == 0:
		return Empty
	case startsContainer(data) && json.Valid(data):
		return PlainJSON
	case isText(data):
		return Text
	}
	return Binary
}

// startsContainer reports whether data starts like a JSON object or array.
func startsContainer(data []byte) bool {
	data = bytes.TrimLeft(data, whitespace)
	return len(data) > 0 && (data[0] == '{' || data[0] == '[')
}

// isText reports whether b is UTF-8 with few control characters.
func isText(b []byte) bool {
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
