package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/shell"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// maxJSONRecordBytes allows for the longest escape of every byte of a record.
const maxJSONRecordBytes = len(`\u0000`) * maxRecordBytes

// absentText distinguishes a missing member from null. No JSON string equals invalid UTF-8.
const absentText = "\xff"

// inputJSON is a record, or the first or last line of an export.
type inputJSON struct {
	recordJSON
	Header  json.RawMessage `json:"troupe_export"`
	Trailer json.RawMessage `json:"troupe_export_end"`
}

// formatError reports valid JSON that is not in the record format.
type formatError struct{ error }

// newJSONSource returns a source of the records that consume --format json prints. topic appears in
// the remedies of errors.
func newJSONSource(in io.Reader, topic string) recordSource {
	input := newJSONReader(in)
	return func() (inputRecord, error) {
		j, err := input.next()
		var r inputRecord
		if err == nil {
			r, err = j.toRecord()
		}

		if errors.As(err, new(formatError)) {
			err = fmt.Errorf("%w\n%s", err, suggestCommand(input.last, shell.Quote(topic)))
		}
		return r, input.locate(err)
	}
}

// suggestCommand returns the command that accepts an input with the given JSON value.
func suggestCommand(value []byte, topic string) string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(value, &members) // Other values have no members.

	const convert = "to convert %s, run: jq -c '%s' FILE | troupe produce %s --format json"
	switch {
	case members["troupe_export"] != nil:
		return "the input is an export, so run: troupe topic import " + topic + " FILE"
	case members["payload"] != nil && members["offset"] != nil:
		return fmt.Sprintf(convert, "the output of kcat -J", "{key, partition, value: .payload}", topic)
	case members["value"] != nil && members["key"] != nil:
		return fmt.Sprintf(convert, "only the keys and values",
			"{key, value} | map_values(if . == null then . else tostring end)", topic)
	case bytes.HasPrefix(value, []byte("[")):
		return "to store each item of the array as a value, run: jq -c '.[]' FILE | troupe produce " + topic
	}
	return `--format json reads records such as {"key": "k", "value": "v"}; to store each line as a value, run: ` +
		"troupe produce " + topic + " < FILE"
}

// jsonReader reads a sequence of JSON objects, each of which may span several lines.
type jsonReader struct {
	in      io.Reader
	decoder *json.Decoder
	unread  []byte // input that the decoder has buffered after the last value
	offset  int64  // of unread in the input
	last    []byte // the last value, valid until the next call of next
	line    int    // on which the last value starts
}

func newJSONReader(in io.Reader) *jsonReader {
	r := &jsonReader{in: textfile.NewReader(in), line: 1}
	r.decoder = json.NewDecoder(r)
	r.decoder.DisallowUnknownFields()
	return r
}

// Read retains the decoder's input, because the decoder would silently replace invalid UTF-8.
func (r *jsonReader) Read(b []byte) (int, error) {
	if len(r.unread) > maxJSONRecordBytes {
		return 0, fmt.Errorf("the record exceeds %d MiB", maxRecordBytes>>20)
	}
	n, err := r.in.Read(b)
	r.unread = append(r.unread, b[:n]...)
	return n, err
}

// locate adds the line of the last value to an error other than io.EOF.
func (r *jsonReader) locate(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return lineError{line: r.line, err: err}
}

// next returns the next object, or io.EOF. The caller should pass errors to locate.
func (r *jsonReader) next() (*inputJSON, error) {
	j := &inputJSON{recordJSON: recordJSON{Value: new(absentText)}}
	err := r.decoder.Decode(j)

	// The decoder consumes nothing after a syntax error or a read error.
	const whitespace = " \t\r\n"
	consumed := int(r.decoder.InputOffset() - r.offset)
	start := len(r.unread) - len(bytes.TrimLeft(r.unread, whitespace))
	r.line += bytes.Count(r.last, []byte("\n")) + bytes.Count(r.unread[:start], []byte("\n"))
	if consumed <= start {
		return nil, describeSyntaxError(err, r.unread[start:])
	}
	r.last, r.unread = r.unread[start:consumed], r.unread[consumed:]
	r.offset += int64(consumed)

	if textErr := checkJSONText(r.last); textErr != nil {
		return nil, textErr
	}
	if err != nil {
		return nil, describeMemberError(err)
	}
	return j, nil
}

// describeSyntaxError explains why text does not start with a JSON value.
func describeSyntaxError(err error, text []byte) error {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	switch {
	case errors.Is(textfile.Check(line), textfile.ErrNUL):
		return textfile.ErrNUL
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("invalid JSON: the input ends within a record")
	case errors.As(err, new(*json.SyntaxError)):
		return fmt.Errorf("invalid JSON: %w", err)
	}
	return err
}

// describeMemberError explains why valid JSON does not match recordJSON, without Go's type names.
func describeMemberError(err error) error {
	wrongType, isWrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case errors.As(err, new(base64.CorruptInputError)):
		return err
	case errors.As(err, new(*time.ParseError)), isWrongType && wrongType.Type == reflect.TypeFor[time.Time]():
		return errors.New(`"timestamp" must be a string such as "2026-01-31T12:00:00Z"`)
	case isWrongType && wrongType.Field == "":
		return formatError{fmt.Errorf("expected an object, got a JSON %s", wrongType.Value)}
	case isWrongType:
		member := strings.TrimPrefix(wrongType.Field, "recordJSON.")
		return formatError{fmt.Errorf("%q cannot be a JSON %s", member, wrongType.Value)}
	}
	return formatError{fmt.Errorf("%.200s", strings.TrimPrefix(err.Error(), "json: "))}
}

// jsonEscape matches each escape or surrogate pair, and captures an unpaired surrogate.
var jsonEscape = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|(ud[89a-f]..)|.)`)

// checkJSONText rejects the characters that the decoder replaces with U+FFFD.
func checkJSONText(value []byte) error {
	if bytes.Contains(value, []byte(`\ud`)) || bytes.Contains(value, []byte(`\uD`)) {
		for _, match := range jsonEscape.FindAllSubmatch(value, -1) {
			if match[1] != nil {
				return fmt.Errorf("%s is not a character: use key_base64 or value_base64 for binary data", match[0])
			}
		}
	}
	return textfile.Check(value)
}

// The client converts timestamps to nanoseconds.
var minTimestamp, maxTimestamp = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// checkTimestampRange returns an error if the client cannot represent t.
func checkTimestampRange(t time.Time) error {
	if t.Before(minTimestamp) || t.After(maxTimestamp) {
		return fmt.Errorf("the timestamp's year %d is out of range", t.Year())
	}
	return nil
}

// toRecord returns the record to produce, without the original topic and offset.
func (j *inputJSON) toRecord() (inputRecord, error) {
	if j.Header != nil || j.Trailer != nil {
		return inputRecord{}, formatError{errors.New("expected a record, got the first or last line of an export")}
	}
	if j.Value != nil && *j.Value == absentText {
		if j.ValBytes == nil {
			return inputRecord{}, formatError{errors.New(`the record has no "value" (a tombstone has "value": null)`)}
		}
		j.Value = nil
	}

	r := &kgo.Record{Partition: *cmp.Or(j.Partition, new(int32(anyPartition)))}
	var err error
	field := func(name string, text *string, data []byte) []byte {
		if text == nil {
			return data
		}
		if data != nil {
			err = fmt.Errorf("%q and %q cannot both be set", name, name+"_base64")
		}
		return []byte(*text)
	}

	r.Key, r.Value = field("key", j.Key, j.KeyBytes), field("value", j.Value, j.ValBytes)
	for _, h := range j.Headers {
		key := field("key", h.Key, h.KeyBytes)
		if key == nil {
			err = errors.New(`a header has no "key"`)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(key), Value: field("value", h.Value, h.ValBytes)})
	}

	if j.Timestamp != nil {
		r.Timestamp = *j.Timestamp
		err = cmp.Or(checkTimestampRange(r.Timestamp), err)
	}
	return inputRecord{
		Record: r, keySchema: j.KeySchema, valueSchema: j.ValueSchema, partitionCount: j.PartitionCount,
	}, err
}
