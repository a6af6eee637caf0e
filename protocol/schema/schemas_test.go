package schema

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// golden are records as Confluent's client for Python writes them (2.16, with fastavro and Google's
// protobuf), and the schemas that it registered for them.
type golden struct {
	Subjects map[string][]sr.SubjectSchema
	Records  map[string][]byte
}

func readGolden(t *testing.T) (g golden, of *srfake.Registry) {
	t.Helper()
	text, err := os.ReadFile("testdata/confluent.json")
	if err == nil {
		err = json.Unmarshal(text, &g)
	}
	if err != nil {
		t.Fatal(err)
	}
	of = srfake.New()
	t.Cleanup(of.Close)
	var all []sr.SubjectSchema
	for subject, versions := range g.Subjects {
		for _, v := range versions {
			v.Subject = subject
			all = append(all, v)
		}
	}
	// what is referred to was registered before
	slices.SortFunc(all, func(a, b sr.SubjectSchema) int { return cmp.Compare(a.ID, b.ID) })
	for _, v := range all {
		of.SeedSchema(v.Subject, v.Version, v.ID, v.Schema)
	}
	return g, of
}

func open(t *testing.T, url string) *Registry {
	t.Helper()
	r, err := New(Options{URL: url, Timeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

var wanted = map[string]string{
	"avro": `{"order_id":9007199254740993,"total":{"currency":"EUR","cents":1999},"state":"PAID","note":"für Ä","at":1769860800000,` +
		`"price":"\u0007\u00cf","labels":{"shop":"north"},"payment":{"number":"DE1"},"raw":"\u0000\u00ff"}`,
	"avro key": `"k1"`,
	"protobuf": `{"order_id":"9007199254740993","total":{"currency":"EUR","cents":"1999"},"lines":[{"article":"pen","pieces":2}],` +
		`"state":"PAID","at":"2026-01-31T12:00:00Z","labels":{"shop":"north"}}`,
	"protobuf nested": `{"article":"pen","pieces":2}`,
	"protobuf first":  `{"text":"hi"}`,
	"json":            `{"a":1}`,
}

func TestRecordsOfConfluentsClients(t *testing.T) {
	g, of := readGolden(t)
	r := open(t, of.URL())
	for name, want := range wanted {
		if got, err := r.JSON(t.Context(), g.Records[name]); err != nil || string(got) != want {
			t.Errorf("%s: %v\n%s, want\n%s", name, err, got, want)
		}
	}
	if len(g.Records) != len(wanted) {
		t.Errorf("%d records", len(g.Records))
	}
}

// What is written by a schema is what Confluent's clients write.
func TestRecordsAreWritten(t *testing.T) {
	g, of := readGolden(t)
	r := open(t, of.URL())
	for subject, name := range map[string]string{"orders-value": "avro", "3": "avro key", "porders-value": "protobuf first", "jorders-value": "json"} {
		s, id, err := r.Named(t.Context(), subject)
		if err != nil {
			t.Fatal(err)
		}
		// a transfer looks like a card
		text := strings.Replace(wanted[name], `{"number":"DE1"}`, `{"shop.Transfer":{"number":"DE1"}}`, 1)
		if got, err := s.Data([]byte(text)); err != nil || string(Header(id))+string(got) != string(g.Records[name]) {
			t.Errorf("%s: %v\n%x, want\n%x", subject, err, got, g.Records[name])
		}
	}
	s, _, err := r.Named(t.Context(), "money")
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{`{"currency": "EUR"}`, `{"currency": "EUR", "cents": 1, "sense": 2}`, `{`} {
		if data, err := s.Data([]byte(wrong)); err == nil {
			t.Errorf("%s is %x", wrong, data)
		}
	}
	if _, _, err := r.Named(t.Context(), "nothing"); err == nil || !strings.Contains(err.Error(), "the registry says 404") {
		t.Error(err)
	}
}

// Without a registry the user says what records are.
func TestMessagesOfAFile(t *testing.T) {
	for _, file := range []string{"testdata/order.desc", "testdata/order.proto"} {
		s, err := Message(t.Context(), file, "shop.Order")
		if err != nil {
			t.Fatal(err)
		}
		data, err := s.Data([]byte(wanted["protobuf"]))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.JSON(data); err != nil || string(got) != wanted["protobuf"] {
			t.Errorf("%s: %s, %v", file, got, err)
		}
		if _, err := Message(t.Context(), file, "Order"); err == nil || !strings.Contains(err.Error(), "package") {
			t.Error(err)
		}
	}
	for _, file := range []string{"testdata/nothing.proto", "testdata/nothing", "testdata/confluent.json"} {
		if _, err := Message(t.Context(), file, "shop.Order"); err == nil {
			t.Errorf("%s was taken", file)
		}
	}
}

// serve is a registry with one schema, under every id.
func serve(t *testing.T, s sr.Schema) *Registry {
	t.Helper()
	of := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(s) }))
	t.Cleanup(of.Close)
	return open(t, of.URL)
}

// What a few bytes may say that they are is bounded, whatever their schema says.
func TestHostileSchemas(t *testing.T) {
	nulls := func(n int) string {
		var fields []string
		for i := range n {
			fields = append(fields, `{"name":"f`+strings.Repeat("x", i%7)+string(rune('a'+i%26))+jsonNumber(i)+`","type":"null"}`)
		}
		return strings.Join(fields, ",")
	}
	// each record has ten of the one before, and none takes a byte
	tower := `{"type":"record","name":"r0","fields":[` + nulls(10) + `]}`
	for i := 1; i < 12; i++ {
		fields := []string{`{"name":"f0","type":` + tower + `}`}
		for j := 1; j < 10; j++ {
			fields = append(fields, `{"name":"f`+jsonNumber(j)+`","type":"r`+jsonNumber(i-1)+`"}`)
		}
		tower = `{"type":"record","name":"r` + jsonNumber(i) + `","fields":[` + strings.Join(fields, ",") + `]}`
	}
	long := strings.Repeat("n", 300<<10)
	array := "\xfe\xff\x03" + strings.Repeat("\x00", 32767) + "\x00" // 32,767 elements of a byte
	name := strings.Repeat("message a{", 5000) + strings.Repeat("}", 5000)
	option := func(open, end string) string {
		return `syntax="proto3"; option o={` + strings.Repeat(open, 60_000) + "a:1" + strings.Repeat(end, 60_000) + `}; message m {}`
	}
	var many []*descriptorpb.FieldDescriptorProto
	for i := range int32(16_000) {
		many = append(many, &descriptorpb.FieldDescriptorProto{Name: new("f" + jsonNumber(int(i))), Number: new(i + 1),
			Type: descriptorpb.FieldDescriptorProto_TYPE_BOOL.Enum()})
	}
	deep := &descriptorpb.DescriptorProto{Name: new("m"), Field: many}
	for range 90 {
		deep = &descriptorpb.DescriptorProto{Name: new(long[:255]), NestedType: []*descriptorpb.DescriptorProto{deep}}
	}
	dashes := strings.Repeat("x-", 150<<10)
	var records []string
	for i := range 4000 {
		records = append(records, `{"name":"f`+jsonNumber(i)+`","type":{"type":"record","name":"r`+jsonNumber(i)+`","fields":[]}}`)
	}
	for what, c := range map[string]struct {
		schema sr.Schema
		data   string
		says   string
	}{
		"records of nothing":     {sr.Schema{Schema: tower}, "", "MiB"},
		"an array of such":       {sr.Schema{Schema: `{"type":"array","items":{"type":"record","name":"r","fields":[{"name":"b","type":"boolean"},` + nulls(5000) + `]}}`}, array, "MiB"},
		"a long name":            {sr.Schema{Schema: `{"type":"array","items":{"type":"record","name":"r","fields":[{"name":"` + long + `","type":"boolean"}]}}`}, array, "MiB"},
		"a long symbol":          {sr.Schema{Schema: `{"type":"array","items":{"type":"enum","name":"e","symbols":["` + long + `"]}}`}, array, "MiB"},
		"itself":                 {sr.Schema{Schema: `{"type":"record","name":"r","fields":[{"name":"f","type":"r"}]}`}, "", ""},
		"a list without end":     {sr.Schema{Schema: `{"type":"record","name":"r","fields":[{"name":"f","type":["null","r"]}]}`}, strings.Repeat("\x02", 100_000), ""},
		"too much text":          {sr.Schema{Schema: `"` + strings.Repeat("x", 2<<20) + `"`}, "", "KiB"},
		"references to itself":   {sr.Schema{Schema: `"r"`, References: []sr.SchemaReference{{Name: "r", Subject: "s", Version: 1}}}, "", ""},
		"messages in messages":   {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; ` + name}, "\x00", "too deep"},
		"a long name in a proto": {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message m { repeated m ` + long + ` = 1; }`}, "\x00", "letters"},
		"options in options":     {sr.Schema{Type: sr.TypeProtobuf, Schema: option("a<", ">")}, "\x00", "too deep"},
		"ends that are none":     {sr.Schema{Type: sr.TypeProtobuf, Schema: option("a{/*}*/", "")}, "\x00", "too deep"},
		"a name with dashes":     {described(t, "", &descriptorpb.DescriptorProto{Name: new("m"), Field: []*descriptorpb.FieldDescriptorProto{{Name: &dashes}}}), "\x00", "letters"},
		"a long package":         {described(t, strings.Repeat("a.", 40_000)+"a", &descriptorpb.DescriptorProto{Name: new("m"), Field: many}), "\x00", "letters"},
		"long names in long":     {described(t, "", deep), "\x00", "MiB"},
		"names again and again":  {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message m { repeated m ` + long[:255] + ` = 1; }`}, "\x00" + strings.Repeat("\x0a\x02\x0a\x00", 100_000), "MiB"},
		"symbols again":          {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message m { repeated e f = 1; } enum e { ` + long[:255] + ` = 0; }`}, "\x00\x0a\xa0\x8d\x06" + strings.Repeat("\x00", 100_000), "MiB"},
		"a long namespace":       {sr.Schema{Schema: `{"type":"record","name":"r","namespace":"` + long[:200<<10] + `","fields":[` + strings.Join(records, ",") + `]}`}, "", "letters"},
		"a proto that is none":   {sr.Schema{Type: sr.TypeProtobuf, Schema: `message {`}, "\x00", ""},
		"no such message":        {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message m {}`}, "\x02\x08", "no message"},
		"a recursive message":    {sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message m { m f = 1; }`}, "\x00" + nested(1000), "recursion"},
	} {
		from := time.Now()
		got, err := serve(t, c.schema).JSON(t.Context(), append(Header(1), c.data...))
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %.100q, %.300v, want %q", what, got, err, c.says)
		}
		if took := time.Since(from); took > 30*time.Second {
			t.Errorf("%s took %v", what, took)
		}
	}
}

// described is a schema as descriptors have it, which say nothing that a grammar would refuse.
func described(t *testing.T, scope string, m *descriptorpb.DescriptorProto) sr.Schema {
	t.Helper()
	b, err := proto.Marshal(&descriptorpb.FileDescriptorProto{Package: &scope, MessageType: []*descriptorpb.DescriptorProto{m}})
	if err != nil {
		t.Fatal(err)
	}
	return sr.Schema{Type: sr.TypeProtobuf, Schema: base64.StdEncoding.EncodeToString(b)}
}

// Files that import others for those who import them can do so in more ways than can be counted.
func TestWaysThroughImports(t *testing.T) {
	var parts []part
	for i := range 50 {
		text := `syntax="proto3"; message m` + jsonNumber(i) + `{}`
		for j := max(0, i-2); j < i; j++ {
			text += `import public "` + jsonNumber(j) + `";`
		}
		parts = append(parts, part{jsonNumber(i), text})
	}
	if _, err := compile(sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; import "49"; message m { m0 f = 1; }`}, parts); err != nil {
		t.Error(err)
	}
	around := []part{{"a", `syntax="proto3"; import "b";`}, {"b", `syntax="proto3"; import "a";`}}
	if _, err := compile(sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; import "a";`}, around); err == nil {
		t.Error("files import each other")
	}
}

// What people write in schemas, and what says nothing of the data.
func TestSchemasInText(t *testing.T) {
	for text, want := range map[string]string{
		`syntax = "proto2"; package a.b; import "confluent/meta.proto"; import "google/protobuf/descriptor.proto";
			extend google.protobuf.FieldOptions { optional string says = 50001; }
			option java_package = "a(((";
			message m { enum e { A = 0; B = 1; } optional e f = 1 [default = B, (says) = "}", (confluent.field_meta).doc = "x"];
				repeated int32 packed = 2 [packed = true]; optional group G = 3 { optional b.m in = 1; } extensions 100 to 200; }
			extend m { optional bytes more = 100; }`: `{"f":"A","packed":[1],"G":{"in":{}},"[a.b.more]":"AA=="}`,
		`syntax = "proto3"; import "google/protobuf/any.proto"; import "confluent/type/decimal.proto";
			message m { optional int32 f = 1 [json_name = "other", deprecated = true]; oneof o { string s = 2; google.protobuf.Any any = 3; }
				map<string, confluent.type.Decimal> prices = 4; }`: `{"f":0,"any":{"@type":"x/m","s":"in"},"prices":{"a":{"scale":2}}}`,
		`edition = "2023"; option features.field_presence = IMPLICIT;
			message m { int32 zero = 1; m in = 2 [features.message_encoding = DELIMITED]; }`: `{"in":{"zero":1}}`,
	} {
		s, err := compile(sr.Schema{Type: sr.TypeProtobuf, Schema: text}, nil)
		if err != nil {
			t.Errorf("%s: %v", want, err)
			continue
		}
		data, err := s.Data([]byte(want))
		if err != nil {
			t.Errorf("%s: %v", want, err)
			continue
		}
		if got, err := s.JSON(data); err != nil || string(got) != want {
			t.Errorf("%s, %v, want %s", got, err, want)
		}
	}
}

// Nobody stops a schema that is being compiled, so that the next one waits for it, and what comes
// of it is known to who asks later.
func TestASlowSchema(t *testing.T) {
	r := serve(t, sr.Schema{Schema: `"long"`})
	var begun atomic.Int32
	end := make(chan struct{})
	r.compiler = func(s sr.Schema, parts []part) (Schema, error) {
		begun.Add(1)
		<-end
		return compile(s, parts)
	}
	data := append(Header(1), 2)
	for range 3 {
		hasty, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if got, err := r.JSON(hasty, data); err == nil {
			t.Errorf("%s came from nowhere", got)
		}
		cancel()
	}
	close(end)
	if got, err := r.JSON(t.Context(), data); err != nil || string(got) != "1" {
		t.Errorf("%s, %v", got, err)
	}
	if n := begun.Load(); n != 1 {
		t.Errorf("it was compiled %d times", n)
	}
}

func jsonNumber(n int) string { b, _ := json.Marshal(n); return string(b) }

// nested is a message with itself in field 1, so many times.
func nested(n int) string {
	b := ""
	for range n {
		size := len(b)
		length := string([]byte{byte(size)})
		if size > 127 {
			length = string([]byte{byte(size) | 0x80, byte(size >> 7)})
		}
		b = "\x0a" + length + b
	}
	return b
}

// A registry that is down, slow or somewhere else is not asked again for a while, and who has no
// patience left spoils nothing for others.
func TestARegistryThatDoesNotAnswer(t *testing.T) {
	var asked atomic.Int32
	hasty, leave := context.WithCancel(t.Context())
	defer leave()
	of := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) == 1 { // who asks first leaves while it waits
			leave()
			<-r.Context().Done()
			return
		}
		_ = json.NewEncoder(w).Encode(sr.Schema{Schema: `"long"`})
	}))
	defer of.Close()
	r := open(t, of.URL)
	if _, err := r.JSON(hasty, []byte("\x00\x00\x00\x00\x01\x02")); err == nil {
		t.Error("an answer came from nowhere")
	}
	if got, err := r.JSON(t.Context(), []byte("\x00\x00\x00\x00\x01\x02")); err != nil || string(got) != "1" {
		t.Errorf("%s, %v", got, err)
	}
	of.Close()
	for id := byte(2); id < 10; id++ {
		if _, err := r.JSON(t.Context(), []byte{0, 0, 0, 0, id, 2}); err == nil || !strings.Contains(err.Error(), "does not answer") {
			t.Error(err)
		}
	}
	if got, err := r.JSON(t.Context(), []byte("\x00\x00\x00\x00\x01\x02")); err != nil || string(got) != "1" {
		t.Errorf("what is known was forgotten: %s, %v", got, err)
	}
	if n := asked.Load(); n != 2 {
		t.Errorf("%d questions", n)
	}
}

func TestWhatNamesASchema(t *testing.T) {
	for data, want := range map[string]int{
		"": 0, "{}": 0, "\x00\x00\x00\x00": 0, "\x00\x00\x00\x00\x07": 7, "\x01\x00\x00\x00\x07": 0,
		"\x00\x00\x00\x00\x00\x00\x00\x2a": 0, // the number 42
	} {
		if id, ok := Names([]byte(data)); ok != (want > 0) || ok && id != want {
			t.Errorf("%q: %d, %v", data, id, ok)
		}
	}
}
