package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// Printer prints answers: rows of a table, the same with a tab between cells and no head for awk,
// or as JSON.
type Printer struct {
	Out, err io.Writer
	JSON     bool
	awk      bool
}

// Formats are the forms that answers have.
var Formats = []string{"text", "json", "awk"}

// FormatOf is the form that a command's answer is to have, by its flag.
func FormatOf(c *cobra.Command) (string, error) {
	format, err := c.Flags().GetString("format")
	if err == nil && !slices.Contains(Formats, format) {
		err = fmt.Errorf("--format is text, json or awk, not %q", format)
	}
	return format, err
}

// NewPrinter makes a printer of a command's answer, in one of Formats.
func NewPrinter(c *cobra.Command, format string) *Printer {
	return &Printer{Out: c.OutOrStdout(), err: c.ErrOrStderr(), JSON: format == "json", awk: format == "awk"}
}

// Note says something that is not the answer.
func (p *Printer) Note(format string, args ...any) { fmt.Fprintf(p.err, format+"\n", args...) }

// Value prints a value as JSON.
func (p *Printer) Value(v any) error {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err := p.Out.Write(InertJSON(text.Bytes()))
	return err
}

// InertJSON is the same JSON without the control characters that its encoder leaves as they are,
// DEL, C1 and those that turn the direction of writing: terminals obey them, too.
func InertJSON(text []byte) []byte {
	const del = 0x7f
	firsts := []byte{del, 0xc2, 0xd8, 0xe2} // with which they begin in UTF-8
	if !slices.ContainsFunc(firsts, func(b byte) bool { return bytes.IndexByte(text, b) >= 0 }) {
		return text
	}
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		if r >= del && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, text[:n]...)
		}
		text = text[n:]
	}
	return out
}

// Rows prints a slice of structs. Its columns are the fields, by their names in JSON.
func (p *Printer) Rows(rows any) error {
	if p.JSON {
		if v := reflect.ValueOf(rows); v.IsNil() {
			rows = reflect.MakeSlice(v.Type(), 0, 0).Interface()
		}
		return p.Value(rows)
	}
	return p.table("", rows)
}

// Section is a part of an answer with a table of its own.
type Section struct {
	Name string
	Rows any
}

// Sections prints a value of several parts: all of it as JSON, and as text the parts that are
// wanted, or all, each below its name; awk finds the name in the first cell.
func (p *Printer) Sections(v any, wanted string, parts ...Section) error {
	if p.JSON {
		return p.Value(v)
	}
	first := true
	for _, s := range parts {
		if wanted != "" && wanted != s.Name || reflect.ValueOf(s.Rows).Len() == 0 {
			continue
		}
		name := ""
		switch {
		case wanted != "":
		case p.awk:
			name = s.Name
		default:
			if !first {
				fmt.Fprintln(p.Out)
			}
			fmt.Fprintln(p.Out, strings.ToUpper(s.Name))
		}
		if err := p.table(name, s.Rows); err != nil {
			return err
		}
		first = false
	}
	return nil
}

// table writes rows below the names of their columns, which have no blanks, as no cell is empty:
// awk finds the n-th. For awk itself there are no names, and each row begins with the section's.
func (p *Printer) table(section string, rows any) error {
	v := reflect.ValueOf(rows)
	var columns []int
	var heads []string
	for i := range v.Type().Elem().NumField() {
		f := v.Type().Elem().Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && f.Tag.Get("table") != "-" {
			columns, heads = append(columns, i), append(heads, strings.ToUpper(strings.ReplaceAll(name, "_", "-")))
		}
	}
	var lines [][]string
	if !p.awk {
		lines = append(lines, heads)
	}
	for i := range v.Len() {
		var cells []string
		if section != "" {
			cells = append(cells, section)
		}
		for _, column := range columns {
			cells = append(cells, Cell(v.Index(i).Field(column).Interface()))
		}
		lines = append(lines, cells)
	}
	return p.write(lines)
}

// write writes the lines of a table: for people in columns, if that does not take too many blanks.
func (p *Printer) write(lines [][]string) error {
	out := bufio.NewWriter(p.Out) // it keeps its first error for Flush
	if p.awk || blanks(lines) > mostBlanks {
		for _, cells := range lines {
			fmt.Fprintln(out, strings.Join(cells, Choose(p.awk, "\t", "  ")))
		}
		return out.Flush()
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, cells := range lines {
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return out.Flush()
}

// mostBlanks is how many blanks may fill up the cells of a table: one wide cell widens all rows.
const mostBlanks = 32 << 20

// blanks is how many it takes to fill up all columns but the last, of one line or more.
func blanks(lines [][]string) (n int64) {
	for column := range len(lines[0]) - 1 {
		var widest int64
		for _, cells := range lines {
			width := int64(utf8.RuneCountInString(cells[column]))
			widest, n = max(widest, width), n-width
		}
		n += widest * int64(len(lines))
	}
	return n
}

// Cell is a value in a table.
func Cell(v any) string {
	text := ""
	switch v := v.(type) {
	case time.Time:
		if !v.IsZero() {
			text = v.UTC().Format(time.RFC3339)
		}
	case bool:
		text = map[bool]string{true: "yes", false: "no"}[v]
	case float64:
		text = strconv.FormatFloat(v, 'f', -1, 64)
	case []string:
		text = Harmless(strings.Join(v, ","))
	case []int32:
		text = strings.ReplaceAll(strings.Trim(fmt.Sprint(v), "[]"), " ", ",")
	default:
		if r := reflect.ValueOf(v); r.Kind() == reflect.Pointer {
			if !r.IsNil() {
				text = Cell(r.Elem().Interface())
			}
		} else {
			text = Harmless(fmt.Sprint(v))
		}
	}
	if text == "" {
		return "-"
	}
	return text
}

// cellBytes is how much of a text a table shows.
const cellBytes = 1024

// Harmless is a text of somebody else for a terminal: what is no Printable character is shown by
// its code, and of a very long text its beginning.
func Harmless(s string) string {
	cut := ""
	if len(s) > cellBytes {
		s, cut = strings.ToValidUTF8(s[:cellBytes], ""), fmt.Sprintf("… (%d bytes)", len(s))
	}
	return Printable(s) + cut
}

// Printable is a text of somebody else for programs, which need all of it.
func Printable(s string) string {
	if utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return s
	}
	return strings.Trim(strconv.Quote(s), `"`)
}

// Result is what became of one item that a command was to change.
type Result struct {
	Name   string `json:"name"`
	Result string `json:"result"`
	Error  string `json:"error,omitempty" table:"-"`
}

// ResultOf is what was done, or why not.
func ResultOf(name, did string, err error, message string) Result {
	if err != nil {
		return Result{name, "failed", InWords(err, message)}
	}
	return Result{Name: name, Result: did}
}

// Results prints what became of all items, and fails if one of them has.
func (p *Printer) Results(all []Result) error {
	slices.SortStableFunc(all, func(a, b Result) int { return strings.Compare(a.Name, b.Name) })
	failed := Failures(all)
	if p.JSON || slices.ContainsFunc(all, func(r Result) bool { return r.Error == "" }) {
		return errors.Join(p.Rows(all), failed)
	}
	return failed
}

// Failures is an error that names every item that failed; nil if none has.
func Failures(all []Result) error {
	var failed []error
	for _, r := range all {
		if r.Error != "" {
			failed = append(failed, fmt.Errorf("%s: %s", Harmless(r.Name), r.Error))
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return Failure{errors.Join(failed...)}
}

// Terminal reports whether a person reads what is written there.
func Terminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
