package records

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// recordJSON is the JSON line format that consume writes and produce reads. Data that is not valid
// UTF-8 uses the base64 fields. A null value without base64 data is a tombstone.
type recordJSON struct {
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"`
	Offset    *int64       `json:"offset,omitempty"`
	Timestamp *time.Time   `json:"timestamp,omitempty"`
	Key       *string      `json:"key"`
	KeyBytes  []byte       `json:"key_base64,omitempty"`
	Value     *string      `json:"value"`
	ValBytes  []byte       `json:"value_base64,omitempty"`
	Headers   []headerJSON `json:"headers,omitempty"`
	storedFormats
}

// storedFormats labels a decoded record with its original encodings. produce ignores it.
type storedFormats struct {
	KeyFormat   recordcodec.Format `json:"key_format,omitempty"`
	ValueFormat recordcodec.Format `json:"value_format,omitempty"`
}

type headerJSON struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	ValBytes []byte  `json:"value_base64,omitempty"`
}

// textOrBinary returns b as a string if it is valid UTF-8, and as bytes otherwise. Both results are
// nil if b is nil.
func textOrBinary(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// fieldBytes is the inverse of textOrBinary.
func fieldBytes(s *string, b []byte) []byte {
	if s == nil {
		return b
	}
	return []byte(*s)
}

// appendJSON appends a record as a line of JSON.
func (f storedFormats) appendJSON(b []byte, r *kgo.Record) ([]byte, error) {
	j := recordJSON{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset, storedFormats: f}
	if !r.Timestamp.IsZero() {
		utc := r.Timestamp.UTC()
		j.Timestamp = &utc
	}
	j.Key, j.KeyBytes = textOrBinary(r.Key)
	j.Value, j.ValBytes = textOrBinary(r.Value)

	for _, h := range r.Headers {
		header := headerJSON{Key: h.Key}
		header.Value, header.ValBytes = textOrBinary(h.Value)
		j.Headers = append(j.Headers, header)
	}

	out := bytes.NewBuffer(b)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	err := e.Encode(j)
	return append(out.Bytes()[:len(b)], cli.SanitizeJSON(out.Bytes()[len(b):])...), err
}

// newRecordFormatter returns a function that appends a record as text, JSON or a franz-go template.
func newRecordFormatter(format string) (func([]byte, *kgo.Record) ([]byte, error), error) {
	if format == "json" {
		return storedFormats{}.appendJSON, nil
	}
	if format == "text" {
		format = `%v\n`
	}

	f, err := kgo.NewRecordFormatter(format)
	if err != nil {
		return nil, fmt.Errorf("invalid format %q: %w (see --help)", format, err)
	}
	return func(b []byte, r *kgo.Record) ([]byte, error) { return f.AppendRecord(b, r), nil }, nil
}

// newRecordSource returns a function that reads the next record, or returns io.EOF.
func newRecordSource(in io.Reader, format string) (func() (*kgo.Record, error), error) {
	if format == "json" {
		d := json.NewDecoder(in)
		return func() (*kgo.Record, error) {
			var j recordJSON
			if err := d.Decode(&j); err != nil {
				return nil, err
			}
			return j.toRecord(), nil
		}, nil
	}

	if format == "text" {
		return newLineSource(in), nil
	}

	if strings.HasSuffix(format, `\n`) {
		in = &trailingNewlineReader{in: in}
	}
	r, err := kgo.NewRecordReader(in, format)
	if err != nil {
		return nil, fmt.Errorf("invalid format %q: %w (see --help)", format, err)
	}
	return r.ReadRecord, nil
}

// newLineSource returns a source of one value per line. It strips a trailing CR only on Windows.
func newLineSource(in io.Reader) func() (*kgo.Record, error) {
	s := bufio.NewScanner(in)
	s.Buffer(make([]byte, 64<<10), maxRecordBytes)
	scanned := 0 // Searching a long line from its start after each read would take quadratic time.
	s.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.IndexByte(data[scanned:], '\n'); i >= 0 {
			i += scanned
			scanned = 0
			if runtime.GOOS == "windows" {
				return i + 1, bytes.TrimSuffix(data[:i], []byte("\r")), nil
			}
			return i + 1, data[:i], nil
		}

		if atEOF && len(data) > 0 {
			scanned = 0
			return len(data), data, nil
		}
		scanned = len(data)
		return 0, nil, nil
	})

	return func() (*kgo.Record, error) {
		if s.Scan() {
			// The scanner reuses its buffer. The copy starts non-nil, so that an empty line does
			// not become a tombstone.
			return &kgo.Record{Value: append([]byte{}, s.Bytes()...)}, nil
		}
		if errors.Is(s.Err(), bufio.ErrTooLong) {
			return nil, fmt.Errorf("line exceeds %d MiB", maxRecordBytes>>20)
		}
		return nil, cmp.Or(s.Err(), io.EOF)
	}
}

// trailingNewlineReader appends a newline if the last input line lacks one.
type trailingNewlineReader struct {
	in           io.Reader
	needsNewline bool // the last byte read was not a newline
}

// Read implements io.Reader.
func (r *trailingNewlineReader) Read(b []byte) (int, error) {
	n, err := r.in.Read(b)
	if n > 0 {
		r.needsNewline = b[n-1] != '\n'
		return n, nil // The next Read returns the error again.
	}
	if errors.Is(err, io.EOF) && r.needsNewline && len(b) > 0 {
		b[0] = '\n'
		r.needsNewline = false
		return 1, nil
	}
	return 0, err
}

// toRecord returns the record to produce, without the original topic, partition and offset.
func (j *recordJSON) toRecord() *kgo.Record {
	r := &kgo.Record{Key: fieldBytes(j.Key, j.KeyBytes), Value: fieldBytes(j.Value, j.ValBytes)}
	for _, h := range j.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: fieldBytes(h.Value, h.ValBytes)})
	}
	if j.Timestamp != nil {
		r.Timestamp = *j.Timestamp
	}
	return r
}

// parseHeaders parses headers in the form key=value or, as in rpk, key:value.
func parseHeaders(all []string) (found []kgo.RecordHeader, err error) {
	for _, h := range all {
		i := strings.IndexAny(h, "=:")
		if i <= 0 {
			return nil, errors.New("header must be key=value, got " + strconv.Quote(h))
		}
		found = append(found, kgo.RecordHeader{Key: h[:i], Value: []byte(h[i+1:])})
	}
	return found, nil
}
