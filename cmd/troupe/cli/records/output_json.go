package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// AppendJSON appends a record in the JSON line format that consume writes and produce reads.
func AppendJSON(b []byte, r *kgo.Record) ([]byte, error) { return recordLabels{}.appendJSON(b, r) }

// appendJSON appends a record as a line of JSON. The result equals the encoding of a recordJSON, but
// encoding/json would take two thirds of the CPU time of an export.
func (f recordLabels) appendJSON(b []byte, r *kgo.Record) (_ []byte, err error) {
	b = append(b, '{')
	if r.Topic != "" {
		b = append(appendJSONString(append(b, `"topic":`...), r.Topic), ',')
	}
	b = strconv.AppendInt(append(b, `"partition":`...), int64(r.Partition), 10)
	b = strconv.AppendInt(append(b, `,"offset":`...), r.Offset, 10)
	if !r.Timestamp.IsZero() {
		if b, err = r.Timestamp.UTC().AppendText(append(b, `,"timestamp":"`...)); err != nil {
			return nil, err
		}
		b = append(b, '"')
	}
	b = appendKeyAndValue(append(b, ','), r.Key, r.Value)

	if len(r.Headers) > 0 {
		b = append(b, `,"headers":[`...)
		for _, h := range r.Headers {
			b = append(appendKeyAndValue(append(b, '{'), []byte(h.Key), h.Value), "},"...)
		}
		b[len(b)-1] = ']' // replaces the last comma
	}

	b = appendLabel(b, `,"key_format":`, string(f.KeyFormat))
	b = appendLabel(b, `,"value_format":`, string(f.ValueFormat))
	b = appendLabel(b, `,"key_schema":`, f.KeySchema)
	b = appendLabel(b, `,"value_schema":`, f.ValueSchema)
	if f.PartitionCount != 0 {
		b = strconv.AppendInt(append(b, `,"partition_count":`...), int64(f.PartitionCount), 10)
	}
	return append(b, "}\n"...), nil
}

func appendLabel(b []byte, prefix, label string) []byte {
	if label == "" {
		return b
	}
	return appendJSONString(append(b, prefix...), label)
}

func appendKeyAndValue(b, key, value []byte) []byte {
	b = appendData(append(b, `"key":`...), key, `,"key_base64":`)
	return appendData(append(b, `,"value":`...), value, `,"value_base64":`)
}

// appendData appends data as a string if it is valid UTF-8, and otherwise as null. Binary data then
// follows in the member that binaryPrefix starts.
func appendData(b, data []byte, binaryPrefix string) []byte {
	switch {
	case data == nil:
		return append(b, "null"...)
	case utf8.Valid(data):
		return appendJSONString(b, data)
	}

	b = append(append(b, "null"...), binaryPrefix...)
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}

// appendJSONString appends a quoted string. It leaves text other than printable ASCII to
// encoding/json.
func appendJSONString[T string | []byte](b []byte, text T) []byte {
	start, copied := len(b), 0
	b = append(b, '"')
	for i := range len(text) {
		switch c := text[i]; {
		case c < ' ' || c > '~':
			return appendAnyJSONString(b[:start], string(text))
		case c == '"' || c == '\\':
			b = append(append(b, text[copied:i]...), '\\')
			copied = i
		}
	}
	return append(append(b, text[copied:]...), '"')
}

func appendAnyJSONString(b []byte, text string) []byte {
	out := bytes.NewBuffer(b)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // cannot fail for a string and a buffer

	line := out.Bytes()
	return append(line[:len(b)], cli.SanitizeJSON(line[len(b):len(line)-1])...)
}
