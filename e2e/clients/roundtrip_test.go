//go:build clients

package clients

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/jhump/protoreflect/v2/protoprint"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// roundTripRecord is the input and output of the programs in testdata/roundtrip. Their arguments are
// an operation and the registry's URL. They read a JSON array of records and print the updated array.
//
// The operation "write" registers the schema and sets Value. The operation "read" receives only
// Topic, Avro and Value. It fetches the schema and sets Type, Message and IDs.
type roundTripRecord struct {
	Topic       string          `json:"topic"`
	Avro        bool            `json:"avro"`
	Schema      sr.Schema       `json:"schema"`
	Descriptors [][]byte        `json:"descriptors"` // common.proto and Schema, in place of generated code
	Normalize   bool            `json:"normalize"`
	Type        string          `json:"type"`
	Message     json.RawMessage `json:"message"`
	Value       []byte          `json:"value"`
	IDs         []int           `json:"ids"` // the lookup result for each of the reader's prints of the schema
}

type roundTripSuite struct {
	serdeSuite
	commands map[string]func(operation string) *exec.Cmd // by language, except for Go
}

// TestSchemaRoundTrip writes every type of generated schemas in each language. Each language must
// decode the same type and values, and obtain the record's ID for its own print of the schema.
func TestSchemaRoundTrip(t *testing.T) {
	python := installPythonSerializers(t)
	node, modules := installNodeModules(t, "serializers")
	java := newJVMFromPOM(t, "roundtrip", nil)
	classes := java.compileProgram("roundtrip/RoundTrip.java")
	listen, url := registryListener(t)
	cluster.Start(t, 1, listen)
	s := &roundTripSuite{serdeSuite{T: t, url: url}, map[string]func(string) *exec.Cmd{
		"Java":   func(op string) *exec.Cmd { return java.javaCommand(classes, "RoundTrip", op, url) },
		"Python": func(op string) *exec.Cmd { return exec.Command(python, "testdata/roundtrip/roundtrip.py", op, url) },
		"Node.js": func(op string) *exec.Cmd {
			cmd := exec.Command(node, "testdata/roundtrip/roundtrip.js", op, url)
			cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
			return cmd
		},
	}}
	languages := []string{"Go", "Java", "Python", "Node.js"}
	records := s.generate()
	var written []roundTripRecord
	for _, writer := range languages {
		for _, r := range s.run(writer, "write", records) {
			written = append(written, roundTripRecord{Topic: r.Topic, Avro: r.Avro, Value: r.Value})
		}
	}
	for _, reader := range languages {
		for i, got := range s.run(reader, "read", written) {
			s.compare(languages[i/len(records)]+" to "+reader, got, records[i%len(records)])
		}
	}
	t.Logf("%d languages each read %d records", len(languages), len(written))
}

func (s *roundTripSuite) compare(route string, got, want roundTripRecord) {
	var gotValue, wantValue any
	s.check(json.Unmarshal(got.Message, &gotValue))
	s.check(json.Unmarshal(want.Message, &wantValue))
	if got.Type != want.Type || !reflect.DeepEqual(gotValue, wantValue) {
		s.Errorf("%s: got %s %s, want %s %s", route, got.Type, got.Message, want.Type, want.Message)
	}
	id, _, err := new(sr.ConfluentHeader).DecodeID(got.Value)
	s.check(err)
	if !slices.Equal(slices.Compact(slices.Clone(got.IDs)), []int{id}) {
		s.Errorf("%s: lookups for %s returned IDs %v, want %d", route, want.Type, got.IDs, id)
	}
}

// generate registers the referenced schemas, and returns one record for each generated type.
func (s *roundTripSuite) generate() (records []roundTripRecord) {
	reference := func(name string, target sr.Schema) []sr.SchemaReference {
		_, err := s.registry().CreateSchema(s.Context(), name, target)
		s.check(err)
		return []sr.SchemaReference{{Name: name, Subject: name, Version: 1}}
	}
	avroReferences := reference("common.Money", sr.Schema{Schema: commonAvro})
	protobufReferences := reference("common.proto", sr.Schema{Type: sr.TypeProtobuf, Schema: commonProtobuf})
	for seed := range uint64(24) {
		g := schemaGenerator{rand.New(rand.NewPCG(seed, 0)), map[string]string{}}
		r := roundTripRecord{Topic: fmt.Sprint("seed", seed), Avro: seed%2 == 0, Normalize: seed%3 == 0}
		if r.Avro {
			r.Schema = sr.Schema{Schema: g.avroSchema(r.Topic), References: avroReferences}
		} else {
			r.Schema = sr.Schema{Type: sr.TypeProtobuf, Schema: g.protobufSchema(r.Topic), References: protobufReferences}
			file := s.compile(r.Schema.Schema)
			for _, d := range []*descriptorpb.FileDescriptorProto{
				protodesc.ToFileDescriptorProto(file.Imports().Get(0)), protodesc.ToFileDescriptorProto(file),
			} {
				d.SourceCodeInfo = nil
				b, err := proto.Marshal(d)
				s.check(err)
				r.Descriptors = append(r.Descriptors, b)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(g.samples)) {
			r.Type, r.Message = name, []byte(g.samples[name])
			records = append(records, r)
		}
	}
	return records
}

// compile compiles source with the rules of protoc.
func (s *roundTripSuite) compile(text string) protoreflect.FileDescriptor {
	sources := protocompile.SourceAccessorFromMap(map[string]string{"common.proto": commonProtobuf, "main.proto": text})
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: sources}),
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	files, err := compiler.Compile(s.Context(), "main.proto")
	s.check(err)
	return files[0]
}

func (s *roundTripSuite) run(language, operation string, records []roundTripRecord) (results []roundTripRecord) {
	if language == "Go" {
		convert := map[string]func(*roundTripRecord){"write": s.writeInGo, "read": s.readInGo}[operation]
		results = slices.Clone(records)
		for i := range results {
			convert(&results[i])
		}
		return results
	}
	input, err := json.Marshal(records)
	s.check(err)
	s.check(json.Unmarshal([]byte(mustRun(s.T, s.commands[language](operation), string(input))), &results))
	if len(results) != len(records) {
		s.Fatalf("%s returned %d records, want %d", language, len(results), len(records))
	}
	return results
}

func (s *roundTripSuite) writeInGo(r *roundTripRecord) {
	ctx := s.Context()
	if r.Normalize {
		ctx = sr.WithParams(ctx, sr.Normalize)
	}
	registered, err := s.registry().CreateSchema(ctx, r.Topic+"-value", r.Schema)
	s.check(err)
	var indexes []int
	var payload []byte
	if r.Avro {
		payload, err = s.codec(r.Schema).FromJSON(r.Message)
	} else {
		var d protoreflect.MessageDescriptor
		messages := s.compile(r.Schema.Schema).Messages()
		for _, name := range strings.Split(r.Type, ".")[1:] {
			d = messages.ByName(protoreflect.Name(name))
			indexes, messages = append(indexes, d.Index()), d.Messages()
		}
		m := dynamicpb.NewMessage(d)
		s.check(protojson.Unmarshal(r.Message, m))
		payload, err = proto.Marshal(m)
	}
	s.check(err)
	header, err := new(sr.ConfluentHeader).AppendEncode(nil, registered.ID, indexes)
	s.check(err)
	r.Value = append(header, payload...)
}

// readInGo decodes the values with the codec that the broker uses.
func (s *roundTripSuite) readInGo(r *roundTripRecord) {
	var framing sr.ConfluentHeader
	id, payload, err := framing.DecodeID(r.Value)
	s.check(err)
	fetched, err := s.registry().SchemaByID(s.Context(), id)
	s.check(err)
	codec := s.codec(fetched)
	s.check(codec.Validate(payload))
	r.Message, err = codec.ToJSON(payload)
	s.check(err)
	var printed strings.Builder
	if r.Avro {
		var parsed map[string]any
		s.check(json.Unmarshal([]byte(fetched.Schema), &parsed))
		r.Type = fmt.Sprint(parsed["namespace"], ".", parsed["name"])
		s.check(json.NewEncoder(&printed).Encode(parsed))
	} else {
		indexes, _, err := framing.DecodeIndex(payload, 0)
		s.check(err)
		file := s.compile(fetched.Schema)
		messages := file.Messages()
		for _, i := range indexes {
			r.Type, messages = string(messages.Get(i).FullName()), messages.Get(i).Messages()
		}
		s.check(new(protoprint.Printer).PrintProtoFile(file, &printed))
	}
	fetched.Schema = printed.String()
	found, err := s.registry().LookupSchema(s.Context(), r.Topic+"-value", fetched)
	if err != nil {
		s.Errorf("looking up %s: %v", fetched.Schema, err)
	}
	r.IDs = []int{found.ID}
}
