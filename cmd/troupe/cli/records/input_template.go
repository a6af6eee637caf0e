package records

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

var (
	// templateToken matches an escape, or a verb with the start of its options.
	templateToken = regexp.MustCompile(`(?s)\\x0[aAdD]|\\.|%.(\{(big|little|byte))?`)
	// headerTemplate matches the nested template of headers, whose %k and %v are not the record's.
	headerTemplate = regexp.MustCompile(`%h\{([^{}]|\{[^{}]*\})*\}`)

	lineEndEscapes = map[string]string{
		`\n`: "\n", `\x0a`: "\n", `\x0A`: "\n", `\r`: "\r", `\x0d`: "\r", `\x0D`: "\r",
	}
	escapeWhitespace = strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`).Replace
)

// template is the structure of a franz-go input template.
type template struct {
	text     string // with literal line endings instead of their escapes
	verbs    string // the letters of the record's fields
	isBinary bool   // a length prefix or a binary number can contain any byte
}

func parseTemplate(format string) (t template) {
	t.text = templateToken.ReplaceAllStringFunc(format, func(token string) string {
		if literal, ok := lineEndEscapes[token]; ok {
			return literal
		}
		isSize := token[0] == '%' && strings.ContainsAny(token[1:2], "TKV")
		isBinaryNumber := token[0] == '%' && strings.Contains(token[2:], "{")
		t.isBinary = t.isBinary || isSize || isBinaryNumber
		return token
	})

	for _, token := range templateToken.FindAllString(headerTemplate.ReplaceAllString(format, "%h"), -1) {
		if token[0] == '%' && !strings.ContainsAny(token[1:2], "%{}") {
			t.verbs += token[1:2]
		}
	}
	return t
}

// newTemplateSource returns a source of the records that match a franz-go template. Empty values
// are not null. A template without a value requires tombstones to be true.
func newTemplateSource(in io.Reader, format string, raw, tombstones bool) (recordSource, error) {
	t := parseTemplate(format)
	parser, err := kgo.NewRecordReader(in, format)
	if err != nil {
		return nil, fmt.Errorf("invalid format %q: %w (see --help)", format, err)
	}
	if !strings.Contains(t.verbs, "v") && !tombstones {
		return nil, fmt.Errorf("format %q has no value: add %%v, or use --tombstone to delete the keys", format)
	}

	read := parser.ReadRecord
	terminator := cli.IfElse(strings.HasSuffix(t.text, "\r\n"), "\r\n", "\n")
	switch {
	case !strings.HasSuffix(t.text, "\n"):
		// The parser reads the exact bytes.
	case t.isBinary:
		parser.SetReader(&trailingNewlineReader{in: in})
	case strings.Count(t.text, "\n") > 1:
		parser.SetReader(&cleanTextReader{lines: newTextLines(in, terminator, raw), terminator: terminator})
	default:
		read = t.newRowReader(parser, newTextLines(in, terminator, raw), terminator)
	}

	hasPartition := strings.Contains(t.verbs, "p")
	return func() (inputRecord, error) {
		r, err := read()
		if err == nil && strings.Contains(t.verbs, "d") {
			err = t.checkTimestamp(r.Timestamp)
		}
		if err != nil {
			return inputRecord{}, err
		}

		if !hasPartition {
			r.Partition = anyPartition
		}
		if r.Value == nil { // The parser returns nil for an empty field.
			r.Value = []byte{}
		}
		return inputRecord{Record: r}, nil
	}, nil
}

// checkTimestamp rejects a %d that is out of range or in another unit than milliseconds. Seconds
// would date the record 1970, and retention would delete it.
func (t template) checkTimestamp(timestamp time.Time) error {
	isNumber := !strings.Contains(t.text, "%d{go")
	if unit, meant, ok := timetext.LikelyUnit(timestamp.UnixMilli()); ok && isNumber {
		return fmt.Errorf("the timestamp %d looks like %s, not Unix milliseconds: write %d",
			timestamp.UnixMilli(), unit, meant.UnixMilli())
	}
	return checkTimestampRange(timestamp)
}

// newRowReader parses each line separately, so that a missing separator cannot join two lines.
func (t template) newRowReader(
	parser *kgo.RecordReader, lines textLines, terminator string,
) func() (*kgo.Record, error) {
	separators := ""
	for _, separator := range ",;|" {
		if strings.ContainsRune(t.text, separator) {
			separators += string(separator)
		}
	}

	// A spreadsheet saves a blank row as its separators.
	blank := cli.IfElse(lines.raw, "", " \t\r"+separators)
	isTable := t.verbs != "v"
	hasEncodedField := strings.Contains(t.text, "%k{") || strings.Contains(t.text, "%v{")
	mayBeCSV := isTable && !lines.raw && !hasEncodedField

	var row []byte
	var rowReader bytes.Reader
	buffered := bufio.NewReader(nil) // The parser would otherwise allocate a buffer for each line.

	return func() (*kgo.Record, error) {
		for {
			line, err := lines.nextClean()
			if err != nil {
				return nil, err
			}
			isBlank := len(bytes.TrimLeft(line, blank)) == 0
			if isBlank && isTable {
				continue
			}

			row = append(append(row[:0], line...), terminator...)
			rowReader.Reset(row)
			buffered.Reset(&rowReader)
			parser.SetReader(buffered)
			r, err := parser.ReadRecord()

			switch {
			case err == nil && mayBeCSV && hasQuotedCell(r, separators):
				return nil, lines.errorf("%.100q has a quoted CSV cell, which a template cannot read: separate the "+
					"cells with tabs and remove the quotes, use --format json, use %%k{json} or %%v{json} for a JSON "+
					"string, or use --raw to send exact bytes", line)
			case err == nil:
				return r, nil
			case isBlank:
				continue
			case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
				err = errors.New("a separator or a field is missing")
			}
			return nil, lines.errorf("%.100q does not match --format '%s': %v", line, escapeWhitespace(t.text), err)
		}
	}
}

// quotedCell matches a quoted CSV cell, or its start if a separator or a line break has split it.
var quotedCell = regexp.MustCompile(`^"([^"]|"")*"?$`)

// hasQuotedCell reports whether a field of r is a CSV cell whose quotes are not part of its
// content. If the template has no CSV separator, a JSON string is not such a cell, because a schema
// requires its quotes.
func hasQuotedCell(r *kgo.Record, separators string) bool {
	for _, field := range [][]byte{[]byte(r.Topic), r.Key, r.Value} {
		if quotedCell.Match(field) && (separators != "" || !json.Valid(field)) {
			return true
		}
	}
	return false
}

// cleanTextReader joins clean lines, for a template whose records span several lines.
type cleanTextReader struct {
	lines      textLines
	terminator string
	pending    bytes.Buffer
	err        error
}

// Read implements io.Reader.
func (r *cleanTextReader) Read(b []byte) (int, error) {
	if r.pending.Len() == 0 && r.err == nil {
		var line []byte
		line, r.err = r.lines.nextClean()
		if r.err == nil {
			r.pending.Write(line)
			r.pending.WriteString(r.terminator)
		}
	}

	if r.err != nil {
		return 0, r.err
	}
	return r.pending.Read(b)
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
