package registry

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/troupe-mq/troupe/protocol/schema"
)

// realFormats caches compiled schemas, like the implementation of a node.
type realFormats map[string]Compiled

func (f realFormats) Compile(schemaType, text string, references []Source) (Compiled, error) {
	key := fmt.Sprint(schemaType, text, references)
	if f[key] != nil {
		return f[key], nil
	}
	var sources []schema.Source
	for _, r := range references {
		sources = append(sources, schema.Source(r))
	}
	p, err := schema.Parse(schemaType, text, sources)
	if err == nil {
		f[key] = p
	}
	return p, err
}

func (realFormats) Incompatibilities(reader, writer Compiled, lenient bool) ([]string, error) {
	return reader.(*schema.Parsed).Incompatibilities(writer.(*schema.Parsed), lenient), nil
}

// Declarations in the message Account.
const (
	mapField    = "map<string, string> labels = 1;"
	explicitMap = `repeated .Account.LabelsEntry labels = 1;
		message LabelsEntry { option map_entry = true; optional string key = 1; optional string value = 2; }`
	credited = "message Credited { optional int64 credit = 1; }"
	debited  = "message Debited { optional string debit = 1; }"
)

func account(body string) string { return `syntax = "proto2"; message Account {` + body + "}" }

func protobufRegistration(text string, normalize bool) Command {
	return Command{Operation: Register, Subject: "s", Normalize: normalize, Schema: Schema{Type: Protobuf, Text: text}}
}

func newParsingLog(t *testing.T) *testLog {
	l := newTestLog(t)
	l.env.Formats = realFormats{}
	return l
}

func parseProtobuf(t *testing.T, text string) *schema.Parsed {
	t.Helper()
	p, err := schema.Parse(Protobuf, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// compileWithProtoc compiles source with the rules of protoc.
func compileWithProtoc(t *testing.T, text string) protoreflect.FileDescriptor {
	t.Helper()
	sources := protocompile.SourceAccessorFromMap(map[string]string{"f": text})
	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources}),
	}
	files, err := compiler.Compile(t.Context(), "f")
	if err != nil {
		t.Fatal(err)
	}
	return files[0]
}

// descriptorOf returns the form in which Python's serializer submits source.
func descriptorOf(t *testing.T, text string) string {
	t.Helper()
	b, err := proto.Marshal(protodesc.ToFileDescriptorProto(compileWithProtoc(t, text)))
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// expectCreditedAt checks the index of Credited for Java, for Troupe and in the served descriptor.
func expectCreditedAt(t *testing.T, text string, index int) {
	t.Helper()
	blocks := regexp.MustCompile(`message (\w+)`).FindAllStringSubmatch(text, -1)[1:]
	if index >= len(blocks) || blocks[index][1] != "Credited" {
		t.Errorf("message block %d is not Credited:\n%s", index, text)
	}
	descriptor, err := parseProtobuf(t, text).Format("serialized")
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{text, descriptor} {
		p := parseProtobuf(t, form)
		for i := range 6 {
			data := []byte{4, 0, byte(2 * i), 8, 5}
			if err := p.Validate(data); (err == nil) != (i == index) {
				t.Errorf("validating index %d: got %v, want only index %d to be valid", i, err, index)
			}
			if got, _ := p.ToJSON(data); (string(got) == `{"credit":"5"}`) != (i == index) {
				t.Errorf("decoding index %d: got %s, want Credited only at index %d", i, got, index)
			}
		}
	}
}

func TestProtobufIndexesMatchProducer(t *testing.T) {
	source, java := account(mapField+credited+debited), account(explicitMap+credited+debited)
	for _, c := range []struct {
		name, text string
		normalize  bool
		index      int
	}{
		{"source", source, false, 1},
		{"Java", java, false, 1},
		{"descriptor", descriptorOf(t, source), false, 1},
		{"normalized source", source, true, 1},
		{"map added to stored text", account(mapField + "message TroupeReservedIndex0 {}" + credited), false, 2},
		{"normalized Java", java, true, 0},
		{"normalized descriptor", descriptorOf(t, source), true, 1},
		{"trailing map", account(credited + mapField), false, 0},
		{"two maps", account("map<int32, bool> m = 2;" + debited + mapField + credited), false, 3},
		{"group", account("optional group G = 1 { optional string s = 1; }" + credited), false, 1},
		{"name conflict", account(explicitMap + "message TroupeReservedIndex0 {}" + credited), false, 2},
	} {
		for _, subjectNormalizes := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, "/", subjectNormalizes), func(t *testing.T) {
				l := newParsingLog(t)
				l.append(Record{
					Key:   []byte(`{"keytype":"CONFIG","subject":"s","magic":0}`),
					Value: fmt.Appendf(nil, `{"compatibilityLevel":"FULL","normalize":%t}`, subjectNormalizes),
				})
				v := l.expect(0, protobufRegistration(c.text, c.normalize))
				expectCreditedAt(t, v.Text, c.index)
				got := compileWithProtoc(t, v.Text).Messages().Get(0).Messages().ByName("Credited").Index()
				if got != c.index {
					t.Errorf("protoc assigns index %d, want %d:\n%s", got, c.index, v.Text)
				}
				for _, text := range []string{c.text, v.Text + " ", descriptorOf(t, v.Text)} {
					if again := l.expect(0, protobufRegistration(text, c.normalize)); again.ID != v.ID {
						t.Errorf("got ID %d, want %d for\n%s", again.ID, v.ID, text)
					}
				}
			})
		}
	}
}

// Two producers share an ID if and only if they use the same indexes.
func TestProtobufIndexesDetermineID(t *testing.T) {
	type producer struct {
		Command
		index    int // of Credited
		isSource bool
	}
	from := func(client Client, text string) Command {
		c := protobufRegistration(text, false)
		c.Client = client
		return c
	}
	var producers []producer
	for index, layout := range []string{credited + "%s", "%s" + credited} {
		source, java := account(fmt.Sprintf(layout, mapField)), account(fmt.Sprintf(layout, explicitMap))
		producers = append(producers,
			producer{protobufRegistration(source, false), index, true},
			producer{protobufRegistration(source, true), index, true},
			producer{protobufRegistration(descriptorOf(t, source), false), index, false},
			producer{protobufRegistration(descriptorOf(t, source), true), index, false},
			producer{from(JavaScriptClient, descriptorOf(t, source)), 0, false},
			producer{from(JavaClient, source), 0, true},
			producer{from(JavaClient, java), index, false},
			producer{protobufRegistration(java, true), 0, false})
	}
	formats := realFormats{}
	for i, first := range producers {
		for j, second := range producers {
			l := newTestLog(t)
			l.env.Formats = formats
			id := l.expect(0, first.Command).ID
			same := first.index == second.index
			mayBeFetched := second.isSource && first.index == 0
			_, err := l.lookUp(second.Command)
			if (err == nil) != (same || mayBeFetched) || err != nil && !strings.Contains(err.Error(), "other indexes") {
				t.Errorf("producers %d and %d: lookup returned error %v", i, j, err)
			}
			v := l.expect(0, second.Command)
			if (v.ID == id) != same {
				t.Errorf("producers %d and %d: got IDs %d and %d for indexes %d and %d",
					i, j, id, v.ID, first.index, second.index)
			}
			l.expectLookup(id, first.Command)
			l.expectLookup(v.ID, second.Command)
		}
	}
}

func TestProtobufNormalizingJavaProducerSkipsInheritedEntries(t *testing.T) {
	java := protobufRegistration(account(explicitMap+credited+debited), true)
	l := newParsingLog(t)
	l.append((&Version{Subject: "s", Number: 1, ID: 1, Schema: java.Schema}).record())
	expectCreditedAt(t, l.expect(0, java).Text, 0)
}

func TestProtobufIndexesOfInheritedText(t *testing.T) {
	text := account(mapField + credited + debited)
	expectCreditedAt(t, text, 0)
	expectCreditedAt(t, account(explicitMap+credited+debited), 1)

	l := newParsingLog(t)
	l.append((&Version{Subject: "s", Number: 1, ID: 1, Schema: Schema{Type: Protobuf, Text: text}}).record())
	if v := l.expect(0, protobufRegistration(strings.ReplaceAll(text, ";", ";\n"), false)); v.ID != 1 {
		t.Errorf("reformatted text has ID %d, want 1", v.ID)
	}
	expectCreditedAt(t, l.expect(0, protobufRegistration(descriptorOf(t, text), true)).Text, 1)
}

func TestProtobufContractChangeRetainsIndexes(t *testing.T) {
	for index, text := range []string{account(mapField + credited), account(explicitMap + credited)} {
		l := newParsingLog(t)
		l.append((&Version{Subject: "s", Number: 1, ID: 1, Schema: Schema{Type: Protobuf, Text: text}}).record())
		change := protobufRegistration("", index == 1)
		change.Schema.Metadata = []byte(`{"properties":{"owner":"a"}}`)
		expectCreditedAt(t, l.expect(0, change).Text, index)
	}
}
