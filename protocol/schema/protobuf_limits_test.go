package schema

import (
	"encoding/base64"
	"runtime"
	"strings"
	"testing"
)

// Without its check, each input takes quadratic time or allocates hundreds of megabytes.
func TestProtobufRejectsExpandingInputEarly(t *testing.T) {
	const maxAllocatedBytes = 64 << 20
	fields := "{" + numbered(2000, "int32 f@=@;", "") + "}"
	longLine := proto3 + strings.Repeat("\t", 20_000)
	for name, c := range map[string]struct{ text, want string }{
		"shared options": {
			"message A{extensions " + numbered(2000, "@", ",") + "[" + numbered(2000, "(a)=1", ",") + "];}", "MiB",
		},
		"shared option name": {
			"message A{extensions " + numbered(2000, "@", ",") + "[" + numbered(2000, "(a)", ".") + "=1];}", "MiB",
		},
		"long message name": {proto3 + "message " + strings.Repeat("A", 100_000) + fields, "name exceeds"},
		"equal field names": {proto3 + "message A{" + numbered(1500, "optional int32 a=@;", "") + "}", "already declared"},
		"groups":            {"message A{" + numbered(1001, "optional group G@=@{}", "") + "}", "groups"},
		"imports":           {longLine + numbered(500, `import "@";`, ""), "line breaks"},
		"reserved names":    {longLine + "message A{reserved " + numbered(500, `"a@"`, ",") + ";}", "line breaks"},
		"empty messages":    {base64.StdEncoding.EncodeToString([]byte(strings.Repeat("\x22\x00", 400_000))), "MiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Parse("PROTOBUF", c.text, nil)
		runtime.ReadMemStats(&after)
		expectError(t, name, err, c.want)
		if n := after.TotalAlloc - before.TotalAlloc; n > maxAllocatedBytes {
			t.Errorf("%s: allocated %d MiB", name, n>>20)
		}
	}
}

// A search that skipped the start of an unterminated token would scan the rest once per match.
func TestProtobufScansUnterminatedTokensOnce(t *testing.T) {
	for _, unit := range []string{`/*''`, `"/**/ \`, `'/**/ \`} {
		text := strings.Repeat(unit, 100) + "n"
		if got := commentsAndStrings.FindAllString(text, -1); len(got) != 1 {
			t.Errorf("%s: got %d tokens, want 1", unit, len(got))
		}
		if _, err := Parse("PROTOBUF", proto3+text, nil); err == nil {
			t.Errorf("%s: the unterminated token was accepted", unit)
		}
	}
}

func TestBlankCommentsPreservesPositions(t *testing.T) {
	expectText(t, blankComments("a/*é\n\t*/'//'// \"\nb/*/"), "a   \n\t  '//'    \nb/*/")
}
