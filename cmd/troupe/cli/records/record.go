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
)

// recordJSON is a record as one line of JSON, which consume writes and produce reads. A key or
// value that is no text is in the field for base64; null is none, which as a value is a tombstone.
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
}

type headerJSON struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	ValBytes []byte  `json:"value_base64,omitempty"`
}

// texts splits bytes into what JSON has for them.
func texts(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	s := string(b)
	return &s, nil
}

// bytesOf is the inverse of texts.
func bytesOf(s *string, b []byte) []byte {
	if s == nil {
		return b
	}
	return []byte(*s)
}

// AppendJSON appends a record as a line of JSON.
func AppendJSON(b []byte, r *kgo.Record) ([]byte, error) {
	j := recordJSON{Topic: r.Topic, Partition: &r.Partition, Offset: &r.Offset}
	if !r.Timestamp.IsZero() {
		utc := r.Timestamp.UTC()
		j.Timestamp = &utc
	}
	j.Key, j.KeyBytes = texts(r.Key)
	j.Value, j.ValBytes = texts(r.Value)
	for _, h := range r.Headers {
		one := headerJSON{Key: h.Key}
		one.Value, one.ValBytes = texts(h.Value)
		j.Headers = append(j.Headers, one)
	}
	out := bytes.NewBuffer(b)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	err := e.Encode(j)
	return append(out.Bytes()[:len(b)], cli.SanitizeJSON(out.Bytes()[len(b):])...), err
}

// recordForm writes records one after the other: by a format of franz-go's, or as JSON.
func recordForm(format string) (func([]byte, *kgo.Record) ([]byte, error), error) {
	if format == "json" {
		return AppendJSON, nil
	}
	if format == "text" {
		format = `%v\n`
	}
	f, err := kgo.NewRecordFormatter(format)
	if err != nil {
		return nil, fmt.Errorf("the format %q: %w (see --help)", format, err)
	}
	return func(b []byte, r *kgo.Record) ([]byte, error) { return f.AppendRecord(b, r), nil }, nil
}

// recordSource reads records until io.EOF.
func recordSource(in io.Reader, format string) (func() (*kgo.Record, error), error) {
	if format == "json" {
		d := json.NewDecoder(in)
		return func() (*kgo.Record, error) {
			var j recordJSON
			if err := d.Decode(&j); err != nil {
				return nil, err
			}
			return j.record(), nil
		}, nil
	}
	if format == "text" {
		return values(in), nil
	}
	if strings.HasSuffix(format, `\n`) {
		in = &lines{in: in}
	}
	r, err := kgo.NewRecordReader(in, format)
	if err != nil {
		return nil, fmt.Errorf("the format %q: %w (see --help)", format, err)
	}
	return r.ReadRecord, nil
}

// values reads a value a line, as it is; on Windows, where lines end with CR LF, without the CR.
func values(in io.Reader) func() (*kgo.Record, error) {
	s := bufio.NewScanner(in)
	s.Buffer(make([]byte, 64<<10), producedBytes)
	s.Split(func(data []byte, end bool) (int, []byte, error) {
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			if runtime.GOOS == "windows" {
				return i + 1, bytes.TrimSuffix(data[:i], []byte("\r")), nil
			}
			return i + 1, data[:i], nil
		}
		if end && len(data) > 0 {
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	return func() (*kgo.Record, error) {
		if s.Scan() {
			return &kgo.Record{Value: append([]byte{}, s.Bytes()...)}, nil
		}
		if errors.Is(s.Err(), bufio.ErrTooLong) {
			return nil, fmt.Errorf("a line has more than %d MiB", producedBytes>>20)
		}
		return nil, cmp.Or(s.Err(), io.EOF)
	}
}

// lines is text whose last line ends, whether or not it did.
type lines struct {
	in   io.Reader
	open bool // the last byte ended no line
}

// Read implements io.Reader.
func (l *lines) Read(b []byte) (int, error) {
	n, err := l.in.Read(b)
	if n > 0 {
		l.open = b[n-1] != '\n'
		return n, nil // an error comes again
	}
	if errors.Is(err, io.EOF) && l.open && len(b) > 0 {
		b[0], l.open = '\n', false
		return 1, nil
	}
	return 0, err
}

// record is what is to be written: where it was stays behind.
func (j *recordJSON) record() *kgo.Record {
	r := &kgo.Record{Key: bytesOf(j.Key, j.KeyBytes), Value: bytesOf(j.Value, j.ValBytes)}
	for _, h := range j.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: bytesOf(h.Value, h.ValBytes)})
	}
	if j.Timestamp != nil {
		r.Timestamp = *j.Timestamp
	}
	return r
}

// headers reads headers written as key=value, or key:value as rpk has them.
func headers(all []string) (found []kgo.RecordHeader, err error) {
	for _, h := range all {
		i := strings.IndexAny(h, "=:")
		if i <= 0 {
			return nil, errors.New("a header is written key=value, not " + strconv.Quote(h))
		}
		found = append(found, kgo.RecordHeader{Key: h[:i], Value: []byte(h[i+1:])})
	}
	return found, nil
}
