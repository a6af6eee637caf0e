package schema

import (
	"encoding/base64"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"
)

// Without its check, each input takes quadratic time or allocates hundreds of megabytes.
func TestProtobufRejectsExpandingInputEarly(t *testing.T) {
	const maxAllocatedBytes = 64 << 20
	fields := "{" + numbered(2000, "int32 f@=@;", "") + "}"
	longLine := proto3 + strings.Repeat("\t", 20_000)
	for name, c := range map[string]struct{ text, want string }{
		"shared options": {
			"message A{extensions " + numbered(2000, "@", ",") + "[" + numbered(2000, "(a)=1", ",") + "];}", "share",
		},
		"shared option name": {
			"message A{extensions " + numbered(2000, "@", ",") + "[" + numbered(2000, "(a)", ".") + "=1];}", "share",
		},
		"shared option value": {
			"message A{extensions " + numbered(200, "@", ",") + "[(a)={" + numbered(200, "r:@", " ") + "}];}", "share",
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

func TestProtobufAcceptsSharedRangeOptions(t *testing.T) {
	if _, err := Parse("PROTOBUF", "message A{extensions "+numbered(100, "@", ",")+"[(a)={r:1}];}", nil); err != nil {
		t.Error(err)
	}
}

func TestProtobufLimitsMessagesInOptionValues(t *testing.T) {
	for _, count := range []int{maxOptionMessages, maxOptionMessages + 1} {
		check := func(unit string, options *descriptorpb.FileOptions) {
			err := new(fileCompiler).checkSize(&descriptorpb.FileDescriptorProto{Options: options})
			if (err != nil) != (count > maxOptionMessages) {
				t.Errorf("%d times %q: got error %v", count, unit, err)
			}
		}
		for _, unit := range []string{"r{}", "r<>"} {
			values := []*descriptorpb.UninterpretedOption{{AggregateValue: new(strings.Repeat(unit, count))}}
			check(unit, &descriptorpb.FileOptions{UninterpretedOption: values})
		}
		for _, unit := range []string{"\x0a\x00", "\x0b\x0c", "\x0a\x06\x0a\x04text"} {
			options := new(descriptorpb.FileOptions)
			options.ProtoReflect().SetUnknown([]byte(strings.Repeat(unit, count)))
			check(unit, options)
		}
	}
}

func TestProtobufLimitsOptionFieldsBeforeParsing(t *testing.T) {
	for _, field := range []string{"r{}", "r:<>", "r[]", "r:1 "} {
		for _, count := range []int{maxOptionFields, maxOptionFields + 1} {
			err := checkSourceLimits("option (a)={r:1}; option (b) = /**/ {" + strings.Repeat(field, count) + "};")
			if (err != nil) != (count > maxOptionFields) {
				t.Errorf("%d times %q: got error %v", count, field, err)
			}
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
