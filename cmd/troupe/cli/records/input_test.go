package records

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// readInput returns the records that produce reads from in, as KEY=VALUE@PARTITION.
func readInput(p *produceOptions, in io.Reader) (string, error) {
	next, err := p.newSource(in, "t", nil)
	var all []string
	for err == nil {
		var r inputRecord
		if r, err = next(); err == nil {
			all = append(all, describeInputRecord(r))
		}
	}

	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.Join(all, " "), err
}

func describeInputRecord(r inputRecord) string {
	text := "null"
	if r.Value != nil {
		text = fmt.Sprintf("%q", r.Value)
	}
	if r.Key != nil {
		text = fmt.Sprintf("%q=%s", r.Key, text)
	}
	if r.Partition != anyPartition {
		text += fmt.Sprintf("@%d", r.Partition)
	}
	return text
}

func TestInputFormsEqualCleanFile(t *testing.T) {
	const table = `"Müller"="1" "b"="2"`
	files := []struct{ format, clean, want, blankRow string }{
		{"text", "Müller\n\nb\n", `"Müller" "" "b"`, ""},
		{`%v\n`, "Müller\n\nb\n", `"Müller" "" "b"`, ""},
		{`%k\n%v\n`, "Müller\n1\nb\n2\n", table, ""},
		{`%k\t%v\n`, "Müller\t1\nb\t2\n", table, "\t\n"},
		{"%k %v\n", "Müller 1\nb 2\n", table, "  \n"},
		{`%p,%k,%v\n`, "3,Müller,1\n0,b,2\n", `"Müller"="1"@3 "b"="2"@0`, ",,\n"},
		{"json", `{"key":"Müller","value":"1"}` + "\n" + `{"key":"b","value":"2"}` + "\n", table, " \n"},
	}

	crlf := func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }
	encoded := func(encode func(string) (string, error)) func(string) string {
		return func(s string) string {
			out, _ := encode(crlf(s))
			return out
		}
	}
	forms := []struct {
		name    string
		save    func(string) string
		wantErr string
	}{
		{"clean", strings.Clone, ""},
		{"CRLF", crlf, ""},
		{"no final newline", func(s string) string { return strings.TrimSuffix(s, "\n") }, ""},
		{"byte order mark", func(s string) string { return "\ufeff" + crlf(s) }, ""},
		{"UTF-16LE", encoded(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String), ""},
		{"UTF-16BE", encoded(unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String), ""},
		{"unmarked UTF-16", encoded(unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String), "NUL"},
		{"Windows-1252", encoded(charmap.Windows1252.NewEncoder().String), "line 1 of the input: invalid UTF-8"},
	}

	for _, file := range files {
		inputs := []string{file.clean}
		if file.blankRow != "" {
			inputs = append(inputs, strings.ReplaceAll(file.clean, "\n", "\n\n"+file.blankRow))
		}
		for _, form := range forms {
			for _, in := range inputs {
				saved := form.save(in)
				readers := []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))}
				for _, r := range readers {
					got, err := readInput(&produceOptions{format: file.format}, r)
					if form.wantErr == "" && (err != nil || got != file.want) {
						t.Errorf("%q, %s, %q: got %s, %v; want %s", file.format, form.name, in, got, err, file.want)
					}
					if form.wantErr != "" && (got != "" || !strings.Contains(fmt.Sprint(err), form.wantErr)) {
						t.Errorf("%q, %s: got %s, %v; want error %q", file.format, form.name, got, err, form.wantErr)
					}
				}
			}
		}
	}
}

func TestInputIsStoredAsWrittenOrRejected(t *testing.T) {
	const first = `{"value":"a"}` + "\n"
	for _, c := range []struct{ format, in, want, wantErr string }{
		{"text", "a\rb\r", "", `lines end with a lone '\r'`},
		{"text", "\x00\x00\x00\x00\x01\xff\r\n", `"\x00\x00\x00\x00\x01\xff\r"`, ""},
		{`%k\t%v\n`, "a\t1\nb\nc\t3\n", `"a"="1"`, `line 2 of the input: "b" does not match`},
		{`%k\t%v\n`, "a\t\n\t1\n", `"a"="" "1"`, ""},
		{`%k\n`, "a\n", "", "use --tombstone"},
		{`%k %H %h{%k=%v }\n`, "a 0 \n", "", "use --tombstone"},
		{`%k %v\r\n`, "a 1\n2\r\n\r\nb 3", `"a"="1\n2" "b"="3"`, ""},
		{`%k %v\r\n`, "a 1\nb 2\n", "", `lines end with a lone '\n'`},
		{`%v{json}\n`, "[1, 2]\r\n\r\n3\r\n", `"[1,2]" "3"`, ""},
		{`%v`, "\ufeffa\r\n\xff", `"\ufeffa\r\n\xff"`, ""},
		{`%V{byte}%v`, "\x02\r\n\x00", `"\r\n" ""`, ""},
		{`%V %v\n`, "3 \xff\n\r\n1 b", `"\xff\n\r" "b"`, ""},

		{"json", `{"key":"a","value":null} {"value":""} {"value_base64":""}`, `"a"=null "" ""`, ""},
		{"json", `{"partition":2,"value":null,"value_base64":"/w=="}`, `"\xff"@2`, ""},
		{"json", `{"value":"\ud83d\ude00\\ud800"}`, `"😀\\ud800"`, ""},
		{"json", "{\n\"value\": \"a\"\n}\n\n{\"key\":\"b\"}", `"a"`, `line 5 of the input: the record has no "value"`},
		{"json", first + `{"id":1}`, `"a"`, `line 2 of the input: unknown field "id"`},
		{"json", `{"id":1}`, "", "troupe produce t < FILE"},
		{"json", `{"topic":"t","offset":0,"ts":1,"key":"a","payload":"x"}`, "", "value: .payload}' FILE | troupe"},
		{"json", `{"key":"a","value":{"n":1}}`, "", `"value" cannot be a JSON object`},
		{"json", `[{"value":"a"}]`, "", `jq -c '.[]'`},
		{"json", `null`, "", `no "value"`},
		{"json", `{"value_base64":null}`, "", `no "value"`},
		{"json", `{"value":"a","value_base64":"YQ=="}`, "", "cannot both be set"},
		{"json", `{"value":"a","headers":[{"value":"b"}]}`, "", `a header has no "key"`},
		{"json", `{"value":"\udcfc"}`, "", `\udcfc is not a character`},
		{"json", `{"value":"a","timestamp":1700000000000}`, "", `"timestamp" must be a string`},
		{"json", `{"value":"a","timestamp":"9999-01-01T00:00:00Z"}`, "", "out of range"},
		{"json", first + "\n{'value'}", `"a"`, "line 3 of the input: invalid JSON"},
		{"json", first + `{"value":"b`, `"a"`, "line 2 of the input: invalid JSON: the input ends"},
		{"json", `{"troupe_export":{"version":1}}`, "", "troupe topic import t FILE"},
	} {
		got, err := readInput(&produceOptions{format: c.format}, strings.NewReader(c.in))
		if got != c.want || (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%q, %q: got %s, %v; want %s, %q", c.format, c.in, got, err, c.want, c.wantErr)
		}
	}
}

func TestTemplateRejectsTimestampInOtherUnit(t *testing.T) {
	for _, c := range []struct{ format, in, wantErr string }{
		{`%d %v\n`, "1800000000 a", "looks like seconds, not Unix milliseconds: write 1800000000000"},
		{`%d %v\n`, "1800000000000000 a", "looks like microseconds"},
		{`%d %v\n`, "1800000000000000000 a", "looks like nanoseconds"},
		{`%d %v\n`, "20270131 a", "looks like a date"},
		{`%d %v\n`, "99999999999999 a", "out of range"},
		{`%d{big32}%v`, "\x6b\x49\xd2\x00a", "looks like seconds"},

		{`%d %v\n`, "1800000000000 a\n1000 a\n0 a\n-1 a", ""},
		{`%d{go#2006-01-02#} %v\n`, "1970-01-21 a", ""},
	} {
		_, err := readInput(&produceOptions{format: c.format}, strings.NewReader(c.in))
		if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
			t.Errorf("%q, %q: got error %v, want %q", c.format, c.in, err, c.wantErr)
		}
	}
}

func TestRawInputRetainsBytes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("CRLF always ends a line on Windows")
	}
	for format, want := range map[string]string{
		"text":    `"\ufeffa \xff\r" "" " "`,
		`%k %v\n`: `"\ufeffa"="\xff\r" ""`,
	} {
		p := &produceOptions{format: format, schemas: encodeOptions{raw: true}}
		if got, err := readInput(p, strings.NewReader("\ufeffa \xff\r\n\n \n")); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", format, got, err, want)
		}
	}
}

func TestTemplateRejectsQuotedCSVCell(t *testing.T) {
	for _, c := range []struct {
		name, format, in string
		raw, isRejected  bool
	}{
		{name: "split key", format: `%k,%v\n`, in: `"Smith, John",Paris`, isRejected: true},
		{name: "split at a space", format: `%k %v\n`, in: `"New York" 5`, isRejected: true},
		{name: "split ignored column", format: `%t;%k;%v\n`, in: `"a;b";c;d`, isRejected: true},
		{name: "separator in the value", format: `%k,%v\n`, in: `1,"Smith, John"`, isRejected: true},
		{name: "doubled quotes", format: `%k\t%v\n`, in: "1\t" + `"{""a"":1}"`, isRejected: true},
		{name: "needless quotes", format: `%k,%v\n`, in: `"k","v"`, isRejected: true},
		{name: "quoted text column", format: `%k;%v\n`, in: `"k";1`, isRejected: true},
		{name: "line break", format: `%k,%v\n`, in: "1,\"a\nb,c\"", isRejected: true},

		{name: "raw", format: `%k,%v\n`, in: `"Smith, John",Paris`, raw: true},
		{name: "whole line", format: `%v\n`, in: `"Smith, John`},
		{name: "rest of the row", format: `%k,%v\n`, in: `1,"Smith, John",Paris`},
		{name: "quotes in the template", format: `"%k","%v"\n`, in: `"Smith, John","Paris"`},
		{name: "JSON value", format: `%k,%v\n`, in: `a,{"b":1,"c":""}`},
		{name: "JSON key", format: `%k{json},%v\n`, in: `"a",{"b":1,"c":""}`},
		{name: "JSON string", format: `%k\t%v\n`, in: "1\t" + `"a, \"b\""`},
		{name: "explicit JSON", format: `%k,%v{json}\n`, in: `1,"a, b"`},
		{name: "encoded quote", format: `%k,%v{hex}\n`, in: "1,22"},
	} {
		p := &produceOptions{format: c.format, schemas: encodeOptions{raw: c.raw}}
		got, err := readInput(p, strings.NewReader(c.in))
		if c.isRejected && (got != "" || !strings.Contains(fmt.Sprint(err), "quoted CSV cell")) {
			t.Errorf("%s: got %s and error %v, want an error about the cell", c.name, got, err)
		}
		if !c.isRejected && err != nil {
			t.Errorf("%s: got error %v, want a record", c.name, err)
		}
	}
}

func TestLineReaderLimitsLines(t *testing.T) {
	big := strings.Repeat("x", 1<<20)
	lines := NewLineReader(strings.NewReader(big+"\n"+strings.Repeat("x", maxRecordBytes+1)), "\n")
	if line, err := lines.Next(); err != nil || string(line) != big {
		t.Fatalf("got %d bytes, %v; want %d bytes", len(line), err, len(big))
	}
	if _, err := lines.Next(); !strings.Contains(fmt.Sprint(err), "line 2 of the input: the line exceeds 60 MiB") {
		t.Error(err)
	}
}

func TestLineReaderDropsPartialLineAfterReadError(t *testing.T) {
	in := io.MultiReader(strings.NewReader("a\nb"), iotest.ErrReader(iotest.ErrTimeout))
	if got, err := readInput(&produceOptions{format: "text"}, in); got != `"a"` || !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("got %s, %v; want only the complete line and the read error", got, err)
	}
}

func TestTrailingNewlineReader(t *testing.T) {
	for in, want := range map[string]string{"": "", "a": "a\n", "a\n": "a\n", "a\n\n": "a\n\n", "a\x00": "a\x00\n"} {
		if got, err := io.ReadAll(&trailingNewlineReader{in: strings.NewReader(in)}); err != nil ||
			string(got) != want {
			t.Errorf("%q is read as %q, %v", in, got, err)
		}
	}
}

// liveHeapBytes returns the size of the reachable heap.
func liveHeapBytes() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestExportReaderMemoryIsConstant(t *testing.T) {
	const records = 10_000
	line := `{"partition":0,"value":"` + strings.Repeat("x", 1000) + `"}` + "\n"
	parts := []io.Reader{strings.NewReader(`{"troupe_export":{"version":1,"partitions":1}}`)}
	for range records {
		parts = append(parts, strings.NewReader(line))
	}

	before := liveHeapBytes()
	export, err := newExportReader(io.MultiReader(parts...))
	for i := 0; i < records && err == nil; i++ {
		_, err = export.next()
	}
	if growth := liveHeapBytes() - before; err != nil || growth > 1<<20 {
		t.Errorf("reading 10 MB retained %d bytes, with the error %v", growth, err)
	}
	runtime.KeepAlive(export)
}
