package kafkatools

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// form is how kafka-console-producer reads a line: headers, key and value, with texts between.
type form struct {
	key, headers bool
	lenient      bool              // what a line lacks is no error
	between      map[string]string // what stands between parts, by the name of its property
	null         string            // stands for nothing; "": there is no such word
}

// delimiters are what stands between the parts of a line unless a property says otherwise.
func delimiters() map[string]string {
	return map[string]string{"key.separator": "\t", "headers.delimiter": "\t", "headers.separator": ",", "headers.key.separator": ":"}
}

// formOf reads the properties.
func formOf(set map[string]string) (*form, error) {
	f := &form{between: delimiters()}
	for name, value := range set {
		yes := strings.EqualFold(strings.TrimSpace(value), "true")
		switch name {
		case "parse.key":
			f.key = yes
		case "parse.headers":
			f.headers = yes
		case "ignore.error":
			f.lenient = yes
		case "null.marker":
			f.null = value
		default:
			if _, ok := f.between[name]; !ok {
				return nil, fmt.Errorf("--property: %s is not known here (`troupe produce --format` reads anything)", name)
			}
			f.between[name] = value
		}
	}
	return f, f.check()
}

// check looks that the parts of a line can be told apart.
func (f *form) check() error {
	for name, text := range f.between {
		if text == "" || text == f.null {
			return fmt.Errorf("--property: %s is empty, or is null.marker", name)
		}
	}
	b := f.between
	if b["headers.delimiter"] == b["headers.separator"] || b["headers.delimiter"] == b["headers.key.separator"] || b["headers.separator"] == b["headers.key.separator"] {
		return errors.New("--property: headers.delimiter, headers.separator and headers.key.separator have to differ")
	}
	return nil
}

// plain reports whether a line is a value, and nothing else.
func (f *form) plain() bool { return !f.key && !f.headers && f.null == "" }

// record reads a line.
func (f *form) record(line string) (*kgo.Record, error) {
	r := &kgo.Record{}
	if f.headers {
		all, rest, err := f.cut(line, "headers.delimiter")
		if err != nil {
			return nil, err
		}
		if all != nil && *all != "" && !f.isNull(*all) {
			if r.Headers, err = f.headersOf(*all); err != nil {
				return nil, err
			}
		}
		line = rest
	}
	if f.key {
		key, rest, err := f.cut(line, "key.separator")
		if err != nil {
			return nil, err
		}
		if line = rest; key != nil {
			r.Key = f.bytes(*key)
		}
	}
	r.Value = f.bytes(line)
	return r, nil
}

// cut takes the first part off a line; nil if there is none and that is no error.
func (f *form) cut(line, by string) (part *string, rest string, err error) {
	first, rest, ok := strings.Cut(line, f.between[by])
	switch {
	case ok:
		return &first, rest, nil
	case f.lenient:
		return nil, line, nil
	}
	return nil, "", fmt.Errorf("there is no %s (%q) in %q", by, f.between[by], line)
}

func (f *form) headersOf(text string) (all []kgo.RecordHeader, err error) {
	for one := range strings.SplitSeq(text, f.between["headers.separator"]) {
		key, value, err := f.cut(one, "headers.key.separator")
		switch {
		case err != nil:
			return nil, err
		case key == nil:
			all = append(all, kgo.RecordHeader{Key: value})
		case f.isNull(*key):
			return nil, fmt.Errorf("a header has no key in %q", text)
		default:
			all = append(all, kgo.RecordHeader{Key: *key, Value: f.bytes(value)})
		}
	}
	return all, nil
}

func (f *form) isNull(text string) bool { return f.null != "" && text == f.null }

func (f *form) bytes(text string) []byte {
	if f.isNull(text) {
		return nil
	}
	return []byte(text)
}

// translated are lines of a form as `troupe produce --format json` reads them.
type translated struct {
	*form
	in   *bufio.Reader
	next bytes.Reader
	line int
}

// Read implements io.Reader.
func (t *translated) Read(b []byte) (int, error) {
	if t.next.Len() == 0 {
		line, err := t.in.ReadString('\n')
		if line == "" {
			return 0, cmp.Or(err, io.ErrNoProgress)
		}
		t.line++
		r, err := t.record(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
		if err != nil {
			return 0, fmt.Errorf("line %d: %w", t.line, err)
		}
		text, err := records.AppendJSON(nil, r)
		if err != nil {
			return 0, err
		}
		t.next.Reset(text)
	}
	return t.next.Read(b)
}
