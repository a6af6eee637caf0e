package console

import (
	"runtime"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestIndentJSONChecksLimitsBeforeAllocating(t *testing.T) {
	nested := func(depth int) string {
		return strings.Repeat("[", depth) + strings.Repeat("0,", 20_000) + "0" + strings.Repeat("]", depth)
	}
	for name, text := range map[string]string{
		"brackets in a string": `["` + strings.Repeat("]", 200) + `",` + nested(200) + "]",
		"escapes":              `["\"","\\",` + nested(200) + "]",
		"wide":                 nested(maxIndentDepth),
		"invalid suffix":       nested(maxIndentDepth) + strings.Repeat("]", 5000),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := SchemaVersion{Text: text}.displayText()
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; got != text || allocated > maxIndentedSchemaBytes {
			t.Errorf("%s: got %d bytes after allocating %d, want the unchanged text", name, len(got), allocated)
		}
	}
}

func TestIndentJSONSizeLimit(t *testing.T) {
	key := `"\"` + strings.Repeat("[", 2*maxIndentDepth) + `"`
	text, indented := "{"+key+":[1,2]}", "{\n  "+key+": [\n    1,\n    2\n  ]\n}"
	for maxSize, want := range map[int]string{len(indented): indented, len(indented) - 1: text} {
		if got := indentJSON([]byte(text), maxSize); got != want {
			t.Errorf("limit %d: got %q, want %q", maxSize, got, want)
		}
	}
}

func TestScanWindowRetainsOnlyNeededRecords(t *testing.T) {
	b := batch.Build(make([]batch.Record, 1000))
	for backward, want := range map[bool]int64{false: 10, true: 899} {
		r := &recordReader{backward: backward}
		got, err := r.scanWindow(t.Context(), fetchedBatch{Batch: b}, 10, 900, 1)
		if err != nil || len(got) != 1 || got[0].Offset != want {
			t.Errorf("backward=%t: got %d messages and error %v, want only offset %d", backward, len(got), err, want)
		}
	}
}
