package partition

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestStagePacksRequestsUpToEntryLimit(t *testing.T) {
	s := newSingleReplica(t, Limits{EntryBytes: 400})
	var want [][]byte
	for i, b := range []batchSpec{
		plainBatch("a"), plainBatch("b"), {producer: -1, padding: 1000}, plainBatch("c"), plainBatch("d"),
	} {
		at := s.stage(b)
		if at.BaseOffset != int64(i) || at.EndOffset != int64(i+1) || at.LogAppendTime != -1 {
			t.Fatalf("request %d is staged at %+v", i, at)
		}
		stamped := b.batch()
		stamped.SetBaseOffset(int64(i))
		stamped.SetLeaderEpoch(1)
		want = append(want, stamped)
	}
	entries := s.p.TakeStagedEntries()
	if len(entries) != 3 {
		t.Fatalf("got %d entries, want 3: a+b, the large batch, c+d", len(entries))
	}
	var got []byte
	for _, data := range entries {
		got = append(got, Payload(data)...)
	}
	if !bytes.Equal(got, bytes.Join(want, nil)) {
		t.Fatal("the entries do not hold the stamped batches")
	}
	if s.p.TakeStagedEntries() != nil {
		t.Fatal("second TakeStagedEntries call returned entries")
	}
}

func TestParseHeader(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: -1, time: 500, records: 3})
	s.stage(batchSpec{producer: -1, time: 400})
	s.stage(batchSpec{producer: -1, time: 450})
	h, ok, err := ParseHeader(s.p.TakeStagedEntries()[0])
	if want := (Header{Kind: KindRecords, Batches: 2, BaseOffset: 3, MaxTimestamp: 500}); err != nil ||
		!ok || h != want {
		t.Fatalf("%+v %v %v, want %+v", h, ok, err, want)
	}
	for _, bad := range [][]byte{{1}, make([]byte, HeaderBytes), append([]byte{KindRecords, 9}, make([]byte, 30)...)} {
		if _, ok, err := ParseHeader(bad); ok || err == nil {
			t.Errorf("invalid header %x was accepted", bad)
		}
	}
	if _, ok, err := ParseHeader(nil); ok || err != nil {
		t.Error("empty entry was not recognized as internal to Raft")
	}
}

func TestStageSetsLogAppendTime(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	b := batchSpec{producer: 7, time: 5}.batch()
	at, err := s.p.Stage(b, StageOptions{AppendTime: 9000})
	if err != nil || at.LogAppendTime != 9000 {
		t.Fatalf("%+v %v", at, err)
	}
	s.propose()
	s.apply()
	stored, _, _ := batch.Next(Payload(s.log[1]))
	if _, err := batch.Check(stored); err != nil || stored.MaxTimestamp() != 9000 || !stored.AppendTime() ||
		s.p.MaxTimestamp() != 9000 {
		t.Fatalf("stored with time %d: %v", stored.MaxTimestamp(), err)
	}
	again, err := s.p.Stage(batchSpec{producer: 7, time: 5}.batch(), StageOptions{AppendTime: 9999})
	if err != nil || again.LogAppendTime != 9000 || again.BaseOffset != 0 {
		t.Fatalf("duplicate: got %+v, %v; want the original append time", again, err)
	}
}

func TestAppendRejectsInvalidEntries(t *testing.T) {
	entry := func(base, maxTime int64) []byte {
		b := plainBatch("x").batch()
		b.SetBaseOffset(base)
		data := append(make([]byte, HeaderBytes), b...)
		Header{Kind: KindRecords, Batches: 1, BaseOffset: base, MaxTimestamp: maxTime}.encodeTo(data)
		return data
	}
	torn := entry(2, 10)
	torn = torn[:len(torn)-1]
	miscounted := entry(2, 10)
	Header{Kind: KindRecords, Batches: 2, BaseOffset: 2, MaxTimestamp: 10}.encodeTo(miscounted)
	for name, test := range map[string]struct {
		index uint64
		data  []byte
	}{
		"offset gap":           {4, entry(3, 10)},
		"offset overlap":       {4, entry(1, 10)},
		"decreasing timestamp": {4, entry(2, 4)},
		"a torn batch":         {4, torn},
		"too few batches":      {4, miscounted},
		"an unknown kind":      {4, append([]byte{9, 1}, make([]byte, 40)...)},
		"a gap of indexes":     {5, nil},
		"an applied index":     {2, entry(0, 10)},
	} {
		s := newSingleReplica(t, Limits{})
		s.commit(batchSpec{producer: -1, time: 5})
		s.stage(batchSpec{producer: -1, time: 5})
		s.propose()
		if err := s.p.Append(test.index, 1, test.data); err == nil {
			t.Errorf("%s: entry was accepted", name)
		}
	}
}

func TestApplyRejectsUnappendedEntries(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	if _, err := s.p.Apply(1, 2, nil); err == nil {
		t.Error("entry with the wrong term was applied")
	}
	if _, err := s.p.Apply(2, 1, nil); err == nil {
		t.Error("entry was applied out of order")
	}
	s.apply()
	if _, err := s.p.Apply(2, 1, nil); err == nil {
		t.Error("Apply accepted an entry that is not in the log")
	}
}

func TestHighWatermarkAdvancesOnApply(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.stage(batchSpec{producer: -1, records: 3})
	s.propose()
	if s.p.HighWatermark() != 0 || s.p.End() != 3 || s.p.LastStable() != 0 {
		t.Fatalf("high watermark %d, end %d before it is committed", s.p.HighWatermark(), s.p.End())
	}
	s.apply()
	if s.p.HighWatermark() != 3 || s.p.LastStable() != 3 {
		t.Fatalf("got high watermark %d, want 3", s.p.HighWatermark())
	}
}

func TestUnstageResetsToLogEnd(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 7, seq: 0})
	s.stage(batchSpec{producer: 7, seq: 1})
	s.propose() // in the log, not committed
	s.stage(batchSpec{producer: 7, seq: 2})
	s.p.DiscardStagedEntries()
	if entries := s.p.TakeStagedEntries(); entries != nil {
		t.Fatalf("got %d entries after DiscardStagedEntries, want 0", len(entries))
	}
	if at := s.stage(batchSpec{producer: 7, seq: 2}); at.BaseOffset != 2 {
		t.Fatalf("staged again at %d, want 2", at.BaseOffset)
	}
	if at := s.stage(batchSpec{producer: 7, seq: 1}); at.BaseOffset != 1 || at.EndOffset != 2 {
		t.Fatalf("duplicate of an uncommitted batch: got %+v, want offset 1", at)
	}
}

func TestStageRequiresLeader(t *testing.T) {
	p := New(Limits{})
	if _, err := p.Stage(plainBatch("x").batch(), StageOptions{AppendTime: -1}); err == nil ||
		err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("Stage: %v", err)
	}
	if _, _, err := p.StageTrim(0); err == nil || err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("StageTrim: %v", err)
	}
	p.DiscardStagedEntries()
	if p.TakeStagedEntries() != nil {
		t.Error("follower has staged entries")
	}
}

func TestStageRejectsMalformedRequestsAtomically(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	good := plainBatch("x").batch()
	for name, bytes := range map[string][]byte{
		"nothing":                             nil,
		"a torn batch":                        good[:len(good)-1],
		"valid then truncated batch":          append(append([]byte{}, good...), good[:30]...),
		"multiple batches with a producer ID": append(append([]byte{}, good...), batchSpec{producer: 7}.batch()...),
	} {
		if _, err := s.p.Stage(bytes, StageOptions{AppendTime: -1}); err == nil {
			t.Errorf("%s: request was accepted", name)
		}
	}
	if s.p.TakeStagedEntries() != nil {
		t.Error("rejected request staged an entry")
	}
}

func TestEpochsExcludeEmptyTerms(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: -1, records: 2})
	s.becomeLeader(3) // no records in 3
	s.becomeLeader(4)
	s.commit(batchSpec{producer: -1, records: 5})
	s.becomeLeader(6)
	s.commit(plainBatch("x"))
	before := s.p.Epochs()
	if want := []Epoch{{1, 0}, {4, 2}, {6, 7}}; !reflect.DeepEqual(before, want) {
		t.Fatalf("%v, want %v", before, want)
	}
	s.trim(4)
	if want := []Epoch{{4, 4}, {6, 7}}; !reflect.DeepEqual(s.p.Epochs(), want) {
		t.Fatalf("got epochs %v after trim, want %v", s.p.Epochs(), want)
	}
	s.trim(-1)
	if want := []Epoch{{6, 8}}; !reflect.DeepEqual(s.p.Epochs(), want) {
		t.Fatalf("got %v after a full trim, want %v", s.p.Epochs(), want)
	}
	if want := []Epoch{{1, 0}, {4, 2}, {6, 7}}; !reflect.DeepEqual(before, want) {
		t.Fatal("earlier Epochs result was mutated")
	}
}

func TestRecycledBuffersDoNotLeakIntoOtherEntries(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for i := range 20 {
		s.commit(batchSpec{producer: -1, value: "v", padding: (i % 3) * 300})
	}
	next := int64(0)
	for i, data := range s.log {
		h, ok, err := ParseHeader(data)
		if !ok || err != nil {
			continue
		}
		var err2 error
		if next, err2 = h.forEachBatch(data, func(b batch.Batch) {
			if records, err := b.Records(); err != nil || records[0].Value[0] != 'v' {
				t.Fatalf("entry %d: %v", i+1, err)
			}
		}); err2 != nil {
			t.Fatal(err2)
		}
	}
	if next != 20 {
		t.Fatalf("got log end %d, want 20", next)
	}
}
