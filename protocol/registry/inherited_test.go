package registry

import (
	"fmt"
	"slices"
	"testing"
)

func TestFirstReferenceWithNameApplies(t *testing.T) {
	for _, c := range []struct{ schemaType, older, newer, user, root, data string }{
		{
			Avro, `{"type":"enum","name":"Unit","symbols":["A"]}`, `{"type":"enum","name":"Unit","symbols":["A","B"]}`,
			`{"type":"record","name":"Line","fields":[{"name":"u","type":"Unit"}]}`, `"Line"`, "\x02",
		},
		{
			Protobuf, `message Unit { required bool b = 1; }`, `message Unit { optional bool b = 1; }`,
			`import public "Unit";`, `import "Line"; message M { optional Unit u = 1; }`, "\x00\x0a\x00",
		},
		{JSON, `{"enum":[1]}`, `{"enum":[1,2]}`, `{"$ref":"Unit"}`, `{"$ref":"Line"}`, "2"},
	} {
		for _, normalize := range []bool{false, true} {
			t.Run(fmt.Sprint(c.schemaType, "/", normalize), func(t *testing.T) {
				l := newParsingLog(t)
				l.expect(0, Command{Operation: SetConfig, Config: Config{Level: "NONE", Normalize: &normalize}})
				register := func(subject, text string, references ...Reference) *Version {
					r := registration(subject, text, references...)
					r.Schema.Type = c.schemaType
					return l.expect(0, r)
				}
				register("unit", c.older)
				register("line", c.user, Reference{"Unit", "unit", 1})
				register("unit", c.newer)
				references := []Reference{{"Unit", "unit", 2}, {"Line", "line", 1}}
				for _, usesNewer := range []bool{true, false} {
					compiled, err := l.Compile("s", register("s", c.root, references...).Schema, l.env.Formats)
					if err != nil {
						t.Fatal(err)
					}
					if err := compiled.Validate([]byte(c.data)); (err == nil) != usesNewer {
						t.Errorf("references %v: got error %v for data of version 2", references, err)
					}
					slices.Reverse(references)
				}
			})
		}
	}
}

func TestInvalidDefaultRejectedOnlyInNewVersions(t *testing.T) {
	const text = `{"type":"record","name":"R","fields":[{"name":"f","type":"string","default":null}]}`
	l := newParsingLog(t)
	l.expect(InvalidSchema, registration("s", text))
	if _, err := l.CheckCompatibility("s", 0, Schema{Text: text}, l.env.Formats); err == nil {
		t.Error("the compatibility check accepts a schema that a registration rejects")
	}
	l.append(Record{Key: []byte(`{"keytype":"CONFIG","magic":0}`), Value: []byte(`{"validateNewSchemas":false}`)})
	id := l.expect(0, registration("s", text)).ID
	l.expect(0, Command{Operation: DeleteConfig})
	l.expect(InvalidSchema, registration("other", text))
	l.expect(0, registration("s", text+" "))
	l.expectLookup(id, registration("s", text+" "))
	l.expect(0, registration("user", `["R"]`, Reference{"R", "s", 1}))
}

func TestImportRetainsUnusableVersions(t *testing.T) {
	l := newParsingLog(t)
	l.expect(0, Command{Operation: SetMode, Mode: Import})
	for _, s := range []Schema{
		{}, {Type: "XML", Text: "<a/>"}, {Text: "?", References: []Reference{{"R", "absent", Latest}}},
	} {
		l.expect(InvalidSchema, Command{Operation: Register, Subject: "s", ID: 1, Schema: s})
	}
	for i, c := range []Command{
		registration("a", ` {"type": "unknown"}`),
		registration("b", `"R"`, Reference{"R", "absent", 1}),
		registration("c", ` "int"`),
	} {
		c.ID = int32(i + 1)
		if v := l.expect(0, c); v.Text != c.Schema.Text || !slices.Equal(v.References, c.Schema.References) {
			t.Errorf("stored %v, want %v", v.Schema, c.Schema)
		}
		l.expectLookup(c.ID, c)
	}
	l.expect(0, Command{Operation: DeleteMode})
	l.expect(InvalidSchema, registration("a", `"int"`))
	l.expect(0, Command{Operation: DeleteVersion, Subject: "a", Version: 1})
	l.expect(0, registration("a", `"int"`))

	for _, c := range []struct {
		formats Formats
		want    string
	}{
		{expiredFormats{}, "schema versions;"},
		{l.env.Formats, `subject "a" version 1;subject "b" version 1;`},
	} {
		got := ""
		l.ReviewVersions(c.formats, func(subject, _ string) { got += subject + ";" })
		if got != c.want {
			t.Errorf("the review lists %s, want %s", got, c.want)
		}
	}
}

type expiredFormats struct{ Formats }

func (expiredFormats) Compile(string, string, []Source) (Compiled, error) {
	return nil, Errorf(Timeout, "timed out")
}

func TestReviewReportsMissingDefaultLevel(t *testing.T) {
	level := func(scope string) Record {
		return newRecord(key{Type: keyConfig, Subject: scope}, Config{Level: "FULL"})
	}
	for name, c := range map[string]struct {
		change func(*testLog)
		want   int
	}{
		"subject level":     {func(l *testLog) { l.append(level("s")) }, 1},
		"default level":     {func(l *testLog) { l.append(level("")) }, 0},
		"global level":      {func(l *testLog) { l.append(level(globalScope)) }, 0},
		"written by Troupe": {func(l *testLog) { l.expect(0, registration("other", "b")) }, 0},
	} {
		l, got := newTestLog(t), 0
		l.append((&Version{Subject: "s", Number: 1, ID: 1, Schema: Schema{Text: "a"}}).record())
		c.change(l)
		l.Review(l.env.Formats, func(string, string) { got++ })
		if got != c.want {
			t.Errorf("%s: got %d reports, want %d", name, got, c.want)
		}
	}
}
