package salvage

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func exportRecords(dir string, o ExportOptions) (records map[position]string, report string, err error) {
	records = make(map[position]string)
	report, err = Export(Options{Dir: dir, Progress: io.Discard}, o, func(r *kgo.Record) error {
		records[position{r.Topic, r.Offset}] = string(r.Value)
		return nil
	})
	return records, report, err
}

func TestExportOmitsOnlyDamagedDeletedAndAbortedRecords(t *testing.T) {
	f := newFixture(t, false, 2)
	d := f.crashed.locate(t, ".vlog", "@small/2/1@")
	d.change = func(b []byte) { b[0] ^= 1 }
	dir := f.crashed.withDamage(d).write(t)

	got, reports := make(map[position]string), ""
	for _, topic := range []string{"small", "txn"} {
		records, report, err := exportRecords(dir, ExportOptions{Topic: topic, ReadCommitted: true})
		must(t, err)
		maps.Copy(got, records)
		reports += report
	}
	want := maps.Clone(f.live)
	delete(want, position{"small", 13})
	if !maps.Equal(got, want) || !strings.Contains(reports, "small-0: offsets 13 to 13\n") {
		t.Errorf("got %d records, want %d and a report of offset 13:\n%s", len(got), len(want), reports)
	}

	const transactions = 24
	if all, _, err := exportRecords(dir, ExportOptions{Topic: "txn"}); err != nil || len(all) != transactions {
		t.Errorf("got %d records including the aborted ones (error: %v), want %d", len(all), err, transactions)
	}

	for _, o := range []ExportOptions{{Topic: "smal"}, {Topic: "small", Partitions: []int32{0, 1}}} {
		if records, _, err := exportRecords(dir, o); err == nil || len(records) > 0 {
			t.Errorf("%+v: got %d records and error %v, want only an error", o, len(records), err)
		}
	}
}

func TestExportRetainsPartitions(t *testing.T) {
	dir := t.TempDir()
	n, err := startNode(t, dir, false)
	must(t, err)
	_, err = n.admin().CreateTopic(t.Context(), 3, 1, nil, "t")
	must(t, err)
	producer := n.newClient(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition := range int32(3) {
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition}).FirstErr())
	}
	producer.Close()
	n.stop(t)

	var got []int32
	selected := ExportOptions{Topic: "t", Partitions: []int32{2, 1}}
	_, err = Export(Options{Dir: dir, Progress: io.Discard}, selected, func(r *kgo.Record) error {
		got = append(got, r.Partition)
		return nil
	})
	if want := []int32{1, 2}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got records of partitions %v (error: %v), want %v", got, err, want)
	}
}
