package cli

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// mustRun returns the output of a command that must succeed.
func (s shell) mustRun(in, line string) string {
	s.t.Helper()
	got := s.run(in, splitArgs(line)...)
	if got.code != 0 {
		s.t.Fatalf("troupe %s: exit code %d: %s", line, got.code, got.err)
	}
	return got.out
}

// register registers an Avro schema and returns its version.
func (s shell) register(subject, text string, references ...sr.SchemaReference) (version sr.SubjectSchema) {
	s.t.Helper()
	body, _ := json.Marshal(sr.Schema{Schema: text, References: references})
	s.callRegistry(fmt.Sprintf("POST /subjects/%s/versions %s", subject, body))
	response := s.callRegistry(fmt.Sprintf("POST /subjects/%s %s", subject, body))
	if err := json.Unmarshal([]byte(response), &version); err != nil {
		s.t.Fatal(err)
	}
	return version
}

// beginTransaction writes records to their partitions. The result ends the transaction.
func (s shell) beginTransaction(records ...*kgo.Record) (end func(commit bool)) {
	s.t.Helper()
	client := s.client(kgo.TransactionalID(uuid.NewString()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := client.BeginTransaction(); err != nil {
		s.t.Fatal(err)
	}
	if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}

	return func(commit bool) {
		if err := client.EndTransaction(s.t.Context(), kgo.TransactionEndTry(commit)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// comparableRecord has the properties that a copy must preserve.
type comparableRecord struct {
	Key, Value  []byte
	Headers     []kgo.RecordHeader
	TimestampMS int64
}

func byPartition(records []*kgo.Record) map[int32][]comparableRecord {
	all := map[int32][]comparableRecord{}
	for _, r := range records {
		headers := append([]kgo.RecordHeader{}, r.Headers...)
		all[r.Partition] = append(all[r.Partition], comparableRecord{r.Key, r.Value, headers, r.Timestamp.UnixMilli()})
	}
	return all
}

// readAll returns the records of a topic without transactions.
func (s shell) readAll(topic string) (all []*kgo.Record) {
	s.t.Helper()
	ends, err := s.cluster.Admin().ListEndOffsets(s.t.Context(), topic)
	if err != nil {
		s.t.Fatal(err)
	}
	var total int64
	for _, end := range ends[topic] {
		total += end.Offset
	}

	client := s.client(kgo.ConsumeTopics(topic))
	for int64(len(all)) < total {
		fetched := client.PollFetches(s.t.Context())
		if err := fetched.Err(); err != nil {
			s.t.Fatal(err)
		}
		all = append(all, fetched.Records()...)
	}
	return all
}

// randomField returns null, empty, textual or binary data.
func randomField(rng *rand.Rand) []byte {
	samples := [][]byte{
		nil, {}, []byte("\ufeffa\r\n\u202e\"\x00😀"),
		{0, 0, 0, 0, 0, 0, 0, 7}, {0, 0, 0, 0, 1, 255, 255, 255}, // integers that resemble schema IDs
	}
	if i := rng.IntN(2 * len(samples)); i < len(samples) {
		return samples[i]
	}

	data := make([]byte, 1+rng.IntN(40))
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	return data
}

func randomRecord(rng *rand.Rand, topic string, partitions int32) *kgo.Record {
	r := &kgo.Record{
		Topic: topic, Partition: rng.Int32N(partitions), Key: randomField(rng), Value: randomField(rng),
		Timestamp: time.UnixMilli(1_600_000_000_000 + rng.Int64N(1e9)),
	}
	for range rng.IntN(4) {
		key := []string{"a", "a", "", "\xff"}[rng.IntN(4)]
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: randomField(rng)})
	}
	return r
}

// encodeValue returns a copy of r whose value has a schema, in one of three encodings.
func encodeValue(r kgo.Record, s sr.SubjectSchema, encoding int) *kgo.Record {
	const payload = "\x00" // the first symbol of an enum
	id := []byte(recordcodec.NewIdentifier(s.ID))
	if encoding == 2 {
		guid := uuid.MustParse(s.GUID)
		id = append([]byte{1}, guid[:]...)
	}

	r.Value = append(id, payload...)
	if encoding > 0 {
		r.Value = []byte(payload)
		r.Headers = append([]kgo.RecordHeader{{Key: recordcodec.ValueHeader, Value: id}}, r.Headers...)
	}
	return &r
}

// registerSampleSchemas registers two versions of the topic's subject, which reference another
// subject, and a schema that is named after its record.
func (s shell) registerSampleSchemas(topic string) []sr.SubjectSchema {
	enum := s.register("shop.State", `{"type":"enum","name":"State","symbols":["A"]}`)
	reference := sr.SchemaReference{Name: "State", Subject: enum.Subject, Version: enum.Version}
	const record = `{"type":"record","name":"%s","fields":[{"name":"state","type":"State"}%s]}`
	const addedField = `,{"name":"n","type":"null","default":null}`
	return []sr.SubjectSchema{
		s.register(topic+"-value", fmt.Sprintf(record, "Order", ""), reference),
		s.register(topic+"-value", fmt.Sprintf(record, "Order", addedField), reference),
		s.register("shop.Refund", fmt.Sprintf(record, "Refund", ""), reference),
	}
}

func TestExportAndImportPreserveRandomTopics(t *testing.T) {
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.register("first", `"boolean"`)
	destination.register("shop.State", `{"type":"enum","name":"State","symbols":["A"],"doc":"older"}`)
	destination.register("customers-value", `"string"`)
	destination.register("other", `"long"`)

	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		topic, copied, partitions := fmt.Sprint("t", seed), fmt.Sprint("copy", seed), 1+rng.Int32N(5)
		source.mustRun("", fmt.Sprintf("topic create %s -p %d --set retention.ms=-1", topic, partitions))
		schemas := source.registerSampleSchemas(topic)

		// The expected records depend on the destination's IDs, which exist only after the import.
		var expected []func([]sr.SubjectSchema) *kgo.Record
		for transaction := range 4 {
			var records []*kgo.Record
			commit := transaction == 1 || rng.IntN(2) == 0
			for range 40 {
				r, choice, encoding := *randomRecord(rng, topic, partitions), rng.IntN(2*len(schemas)), rng.IntN(3)
				build := func(schemas []sr.SubjectSchema) *kgo.Record {
					if choice < len(schemas) {
						return encodeValue(r, schemas[choice], encoding)
					}
					return new(r)
				}
				records = append(records, build(schemas))
				if commit {
					expected = append(expected, build)
				}
			}
			source.beginTransaction(records...)(commit)
		}

		if seed%2 == 0 {
			file := filepath.Join(t.TempDir(), "export")
			source.mustRun("", "topic export "+topic+" '"+file+"'")
			destination.mustRun("", "topic import "+copied+" '"+file+"'")
		} else {
			destination.mustRun(source.mustRun("", "topic export "+topic), "topic import "+copied)
		}

		registered := destination.callRegistry("GET /schemas")
		translated := destination.registerSampleSchemas(copied)
		if destination.callRegistry("GET /schemas") != registered {
			t.Errorf("seed %d: the import did not register all schemas: %s", seed, registered)
		}
		var want []*kgo.Record
		for _, build := range expected {
			want = append(want, build(translated))
		}
		if got := byPartition(destination.readAll(copied)); !reflect.DeepEqual(got, byPartition(want)) {
			t.Errorf("seed %d: got\n%v\nwant\n%v", seed, got, byPartition(want))
		}
	}
}

// goldenExportRecords returns the records of the golden exports, given the result of
// registerSampleSchemas.
func goldenExportRecords(schemas []sr.SubjectSchema) []*kgo.Record {
	headers := []kgo.RecordHeader{
		{Key: "a", Value: []byte("text")}, {Key: "a"}, {Key: "", Value: []byte{}}, {Key: "\xff", Value: []byte{0xfe}},
	}
	const idInPayload, idInHeader, guidInHeader = 0, 1, 2
	records := []*kgo.Record{
		{Key: []byte("text"), Value: []byte("é\r\n\"😀"), Headers: headers},
		{Key: []byte{0xff, 1}, Value: []byte{0xfe, 2}},
		{Key: []byte("tombstone")},
		{Key: []byte{}, Value: []byte{}},
		encodeValue(kgo.Record{}, schemas[0], idInPayload),
		encodeValue(kgo.Record{}, schemas[1], idInHeader),
		encodeValue(kgo.Record{}, schemas[2], guidInHeader),
	}

	for i, r := range records {
		r.Partition = int32(i % 2) // The third partition is empty.
		r.Timestamp = time.UnixMilli(1_600_000_000_001 + int64(i))
	}
	return records
}

// Users store exports, so every build must import those of all releases.
func TestImportReadsGoldenExport(t *testing.T) {
	s := startRegistryShell(t)
	s.register("other", `"long"`) // The exported IDs must be translated.

	s.mustRun("", "topic import copy testdata/golden/export-1.jsonl")

	registered := s.callRegistry("GET /schemas")
	schemas := s.registerSampleSchemas("copy")
	if s.callRegistry("GET /schemas") != registered {
		t.Errorf("the import did not register all schemas: %s", registered)
	}
	got, want := byPartition(s.readAll("copy")), byPartition(goldenExportRecords(schemas))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%v\nwant\n%v", got, want)
	}
	s.checkCommands(
		expect{line: "topic list copy --format json", out: `"partitions": 3`},
		expect{line: "config describe topic copy", out: "retention.ms -1"},
		expect{line: "config describe topic copy", out: "max.message.bytes 2000000"},
	)
}

func TestImportRefusesBeforeWriting(t *testing.T) {
	s := startRegistryShell(t)
	s.mustRun("", "topic create t -p 2 --set retention.ms=-1")
	record := `{"partition":1,"timestamp":"2020-01-01T00:00:00Z","value":"` + strings.Repeat("x", 2000) + `"}`
	s.mustRun(record, "produce t -f json")
	export := s.mustRun("", "topic export t")
	lines := strings.SplitAfter(export, "\n")

	// The job is delayed for two days, but its source retains records for one.
	const dayMS = 86_400_000
	nowMS := time.Now().UnixMilli()
	delayed := fmt.Sprintf(`{"troupe_export":{"version":1,"partitions":2,"settings":`+
		`{"cleanup.policy":"delete","retention.ms":"%d"}}}
{"partition":0,"timestamp":%q,"value":"job","headers":[{"key":"troupe.delivery.time.ms","value":"%d"}]}
{"troupe_export_end":{"records":1}}
`, dayMS, time.UnixMilli(nowMS).Format(time.RFC3339Nano), nowMS+2*dayMS)

	for i, c := range []struct{ flags, in, err string }{
		{"-p 1", export, "the topic has 1 partition, but the export has 2"},
		{"--set retention.ms=1d", export, "--set retention.ms=-1"},
		{"--set retention.ms=1d", strings.Replace(export, `"retention.ms":"-1"`, `"retention.ms":"1"`, 1), "immediately"},
		{"--set retention.ms=36500d", export, "earlier than the source"},
		{"--set retention.ms=1d", delayed, "--set retention.ms=172800000"},
		{"--set retention.ms=-1 --set retention.bytes=1000", export, "can exceed the topic's size limit"},
		{"--set cleanup.policy=compact", export, "rejects the records without a key"},
		{"--set cleanup.policy=compact", strings.Replace(export, `"key":null`, `"key":"k"`, 1), "would compact"},
		{"--set message.timestamp.type=LogAppendTime", export, "would replace the timestamps"},
		{"--set message.timestamp.before.max.ms=1000", export, "would reject the oldest timestamp"},
		{"--set max.message.bytes=1000", export, "would reject the largest record"},
		{"", lines[0] + lines[1], "the export is incomplete"},
		{"", lines[0] + lines[2], "should have 1 records, but has 0"},
		{"", export + export, "more text follows"},
		{"", lines[1], "use `troupe produce`"},
		{"", strings.Replace(export, `"version":1`, `"version":2`, 1), "the export has version 2"},
	} {
		topic := fmt.Sprint("refused", i)
		s.mustRun("", "topic create -p 2 "+topic+" "+c.flags)
		s.checkCommands(expect{line: "topic import " + topic, in: c.in, err: c.err, code: 1})
		if got := s.readAll(topic); len(got) > 0 {
			t.Errorf("%s: the refused import wrote %d records", c.err, len(got))
		}
	}

	existing := filepath.Join(t.TempDir(), "existing")
	if err := os.WriteFile(existing, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.checkCommands(
		expect{line: "topic export t '" + existing + "'", err: "exists", code: 1},
		expect{line: "topic import t", in: export, err: "the topic already has records", code: 1},
		expect{line: "topic import t --append", in: export, err: "1 record written to t, partition 1, offset 1"},
		expect{line: "topic import jobs", in: delayed, err: "using retention.ms=172800000"},
		expect{line: "topic create one -p 1 --set retention.ms=-1", out: "created"},
		expect{line: "topic import one --repartition", in: export, err: "1 record written to one, partition 0"},
	)
}

func TestImportCreatesTopicThatRetainsRecords(t *testing.T) {
	s := startRegistryShell(t)
	const week = 7 * 24 * time.Hour
	record := fmt.Sprintf(`{"partition":0,"timestamp":%q,"key":"k","value":%q}`,
		time.Now().Add(-2*week).Format(time.RFC3339), strings.Repeat("x", 2000))
	exportWith := func(settings string) string {
		return `{"troupe_export":{"version":1,"partitions":1,"settings":{` + settings + "}}}\n" + record +
			"\n" + `{"troupe_export_end":{"records":1}}` + "\n"
	}

	s.mustRun("", "topic create source --set cleanup.policy=compact --set min.compaction.lag.ms=30d "+
		"--set delete.retention.ms=9d")
	s.mustRun(record, "produce source -f json")
	compacted := s.mustRun("", "topic export source")
	s.checkCommands(
		expect{line: "topic import compacted", in: compacted},
		expect{line: "config describe topic compacted", out: "min.compaction.lag.ms 2592000000"},
		expect{line: "config describe topic compacted", out: "delete.retention.ms 777600000"},
		expect{line: "topic create eager --set cleanup.policy=compact"},
		expect{line: "topic import eager", in: compacted, err: "--set min.compaction.lag.ms=2592000000", code: 1},

		// Two weeks of age and one of retention are 1,814,400,000 ms.
		expect{line: "topic import old", in: exportWith(`"cleanup.policy":"delete","retention.ms":"604800000"`)},
		expect{line: "config describe topic old", out: "retention.ms 1814"},
		expect{line: "topic import large", in: exportWith(`"retention.ms":"-1","retention.bytes":"100"`)},
		expect{line: "config describe topic large", out: "retention.bytes 2129"},
		expect{line: "topic import unknown", in: exportWith("")},
		expect{line: "config describe topic unknown", out: "retention.ms -1"},
	)
}

func TestImportRetainsRecordsThatAreAboutToExpire(t *testing.T) {
	s := startRegistryShell(t)
	export := func(retention, age time.Duration) string {
		return fmt.Sprintf(`{"troupe_export":{"version":1,"partitions":1,"settings":`+
			`{"cleanup.policy":"delete","retention.ms":"%d"}}}
{"partition":0,"timestamp":%q,"value":"v"}
{"troupe_export_end":{"records":1}}
`, retention.Milliseconds(), time.Now().Add(-age).Format(time.RFC3339Nano))
	}
	const week = 7 * 24 * time.Hour
	expiring := export(time.Hour, 55*time.Minute)

	// 55 minutes of age and a day are 89,700,000 ms.
	got := s.run(expiring, "topic", "import", "new")
	if got.code != 0 || strings.Count(got.err, "using retention.ms=89") != 1 {
		t.Errorf("got %+v, want one note about a retention of 25 hours", got)
	}
	s.checkCommands(
		expect{line: "config describe topic new", out: "retention.ms 89"},
		expect{line: "topic import recent", in: export(week, 5*24*time.Hour)},
		expect{line: "config describe topic recent", out: "retention.ms 604800000"},

		expect{line: "topic create hourly -p 1 --set retention.ms=1h"},
		expect{line: "topic import hourly", in: expiring, err: "--set retention.ms=89", code: 1},
		expect{line: "topic import hourly", in: export(time.Hour, 40*time.Minute), err: "1 record written"},
		expect{line: "topic create weekly -p 1 --set retention.ms=7d"},
		expect{line: "topic import weekly", in: export(week, week-50*time.Minute), err: "or soon", code: 1},
		expect{line: "topic import weekly", in: export(week, week-2*time.Hour), err: "1 record written"},
	)
}

func TestCopyPipelinePreservesCommittedRecords(t *testing.T) {
	s := startRegistryShell(t)
	s.mustRun("", "topic create t copy -p 4 --set retention.ms=-1")
	s.mustRun("", "topic create small -p 1")
	s.mustRun("", "topic create large -p 8")

	rng := rand.New(rand.NewPCG(1, 0))
	var records []*kgo.Record
	for range 90 {
		records = append(records, randomRecord(rng, "t", 4))
	}
	s.beginTransaction(records[:30]...)(false)
	s.beginTransaction(records[30:60]...)(true)
	s.mustRun("", "topic export t") // This waits for the transaction markers.
	endOpen := s.beginTransaction(records[60:]...)
	defer endOpen(false)

	const hidden = "open transactions hide the latest records of t-0"
	got := s.run("", "consume", "t", "--exit", "--format", "json")
	if got.code != 1 || got.out != "" || !strings.Contains(got.err, hidden) {
		t.Errorf("got %+v, want no records and an error about the open transaction", got)
	}

	got = s.run("", "consume", "t", "--exit", "--format", "json", "--read-committed")
	s.checkCommands(
		expect{line: "consume t -e -f json -n 30", out: `"partition_count":4`},
		expect{line: "consume t -e -f json -n 31", out: `"partition_count":4`, err: hidden, code: 1},
		expect{line: "produce small -f json", in: got.out, err: "after 0 records: the topic has 1 partition,", code: 1},
		expect{line: "produce large -f json", in: got.out, err: "after 0 records: the topic has 8 partitions", code: 1},
		expect{line: "produce missing -f json", in: got.out, err: "the topic would be created with", code: 1},
		expect{line: "topic export t --timeout 500ms", code: 1},
		expect{line: "topic export t --stop-at-open-transactions", err: "exported 30 records"},
		expect{line: "produce copy -f json", in: got.out, err: "30 records"},
		expect{line: "produce small -f json", in: `{"partition":3,"value":""}`, err: "is for partition 3", code: 1},
		expect{line: "produce small -f json --repartition", in: got.out, err: "30 records"},
	)
	if got, want := byPartition(s.readAll("copy")), byPartition(records[30:60]); !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%v\nwant\n%v", got, want)
	}
	if all := s.mustRun("", "consume t -e -f json --read-committed=false"); strings.Count(all, "\n") != 90 {
		t.Errorf("got %d uncommitted and committed records, want 90", strings.Count(all, "\n"))
	}
}

func TestExportWaitsForOpenTransaction(t *testing.T) {
	s := startRegistryShell(t)
	s.mustRun("", "topic create t -p 1")
	end := s.beginTransaction(&kgo.Record{Topic: "t", Value: []byte("a")})
	s.mustRun("b", "produce t")

	// The second request for the last stable offset shows that the export is waiting.
	requests := make(chan struct{}, 2)
	s.cluster.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
		list := r.(*kmsg.ListOffsetsRequest)
		if list.IsolationLevel == 1 && list.Topics[0].Partitions[0].Timestamp == -1 {
			select {
			case requests <- struct{}{}:
			default:
			}
		}
		return nil, nil, false
	})
	result := make(chan commandResult, 1)
	go func() { result <- s.runAgainst(s.cluster.Addresses(), nil, "topic", "export", "t") }()
	for range 2 {
		select {
		case <-requests:
		case got := <-result:
			t.Fatalf("the export ended before the transaction: %+v", got)
		}
	}

	end(true)
	if got := <-result; got.code != 0 || !strings.Contains(got.err, "exported 2 records") {
		t.Errorf("got %+v, want both records", got)
	}
}

func TestCopiesRejectForeignSchemaIDs(t *testing.T) {
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.register("t-value", `"string"`)
	source.mustRun(`"a"`, "produce t")
	lines, export := source.mustRun("", "consume t -e -f json"), source.mustRun("", "topic export t")

	source.checkCommands(expect{line: "produce copy -f json", in: lines, err: "1 record"})
	destination.checkCommands(
		expect{line: "produce t -f json", in: lines, err: "which this cluster lacks", code: 1},
		expect{line: "produce unchanged -f json --raw", in: lines, err: "1 record"},
	)

	destination.register("t-value", `"long"`)
	destination.checkCommands(
		expect{line: "produce t -f json", in: lines, err: "identifies another schema", code: 1},
		expect{line: "produce t -f json --raw", in: lines, err: "identifies another schema", code: 1},
		expect{line: "topic import t", in: export, err: "compatibility-level set t-value", code: 1},
		expect{line: "topic import u", in: export, err: "registered version 1 of subject u-value with schema ID 2"},
		expect{line: "consume u -e", out: `"a"`},
	)

	// The source's registry lacks ID 2, which now exists at the destination.
	source.mustRun(`{"value":"\u0000\u0000\u0000\u0000\u0002a"}`, "produce external -f json")
	export = source.mustRun("", "topic export external")
	destination.checkCommands(
		expect{line: "topic import external", in: export, err: "the export lacks schema ID 2", code: 1},
		expect{line: "topic import external --raw", in: export, err: "1 record"},
	)
}

func TestExportMemoryIsConstant(t *testing.T) {
	longtest.Require(t)

	s := startRegistryShell(t)
	s.mustRun("", "topic create t -p 1")
	const topicBytes = 32 << 20
	s.mustRun(strings.Repeat(strings.Repeat("x", 4095)+"\n", topicBytes/4096), "produce t -z none")

	var mu sync.Mutex
	var heapSizes []int64 // at each Fetch request
	s.cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)

		mu.Lock()
		defer mu.Unlock()
		heapSizes = append(heapSizes, int64(stats.HeapAlloc))
		return nil, nil, false
	})
	s.mustRun("", "topic export t '"+filepath.Join(t.TempDir(), "export")+"'")

	mu.Lock()
	defer mu.Unlock()
	if growth := heapSizes[len(heapSizes)-1] - heapSizes[0]; len(heapSizes) < 8 || growth > topicBytes/2 {
		t.Errorf("the heap grew by %d bytes during %d fetches of %d bytes", growth, len(heapSizes), topicBytes)
	}
}
