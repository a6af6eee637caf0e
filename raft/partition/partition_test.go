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
		if at.BaseOffset != int64(i) {
			t.Fatalf("request %d: base offset = %v, want %v", i, at.BaseOffset, int64(i))
		}
		if at.EndOffset != int64(i+1) {
			t.Fatalf("request %d: end offset = %v, want %v", i, at.EndOffset, int64(i+1))
		}
		if at.LogAppendTime != -1 {
			t.Fatalf("request %d: log append time = %v, want -1", i, at.LogAppendTime)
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
		t.Fatalf("entry payloads = %x, want the stamped batches %x", got, bytes.Join(want, nil))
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

	// The maximum timestamp includes earlier entries.
	h, ok, err := ParseHeader(s.p.TakeStagedEntries()[0])
	if err != nil {
		t.Fatalf("parse a valid header: %v", err)
	}
	if !ok {
		t.Fatal("a records entry was reported as internal to Raft")
	}
	if want := (Header{Kind: KindRecords, Batches: 2, BaseOffset: 3, MaxTimestamp: 500}); h != want {
		t.Fatalf("header = %+v, want %+v", h, want)
	}

	for name, bad := range map[string][]byte{
		"truncated":       {1},
		"zeros":           make([]byte, HeaderBytes),
		"unknown version": append([]byte{KindRecords, 9}, make([]byte, 30)...),
	} {
		_, ok, err := ParseHeader(bad)
		if ok {
			t.Errorf("%s: ok = %v, want false", name, ok)
		}
		if err == nil {
			t.Errorf("%s: ParseHeader succeeded, want an error", name)
		}
	}

	// An empty entry is internal to Raft.
	_, ok, err = ParseHeader(nil)
	if ok {
		t.Errorf("empty entry: ok = %v, want false", ok)
	}
	if err != nil {
		t.Errorf("empty entry: error = %v, want nil", err)
	}
}

func TestStageSetsLogAppendTime(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	b := batchSpec{producer: 7, time: 5}.batch()

	at, err := s.p.Stage(b, StageOptions{AppendTime: 9000})
	if err != nil {
		t.Fatalf("Stage: %v", err)
	}
	if at.LogAppendTime != 9000 {
		t.Fatalf("log append time = %v, want 9000", at.LogAppendTime)
	}

	s.propose()
	s.apply()
	stored, _, _ := batch.Next(Payload(s.log[1]))
	if _, err := batch.Check(stored); err != nil {
		t.Fatalf("the stored batch is invalid: %v", err)
	}
	if got := stored.MaxTimestamp(); got != 9000 {
		t.Fatalf("timestamp of the stored batch = %v, want 9000", got)
	}
	if !stored.AppendTime() {
		t.Fatal("the stored batch has the timestamp type CreateTime, want LogAppendTime")
	}
	if got := s.p.MaxTimestamp(); got != 9000 {
		t.Fatalf("maximum timestamp of the partition = %v, want 9000", got)
	}

	// A duplicate receives the result of the original.
	again, err := s.p.Stage(batchSpec{producer: 7, time: 5}.batch(), StageOptions{AppendTime: 9999})
	if err != nil {
		t.Fatalf("stage a duplicate: %v", err)
	}
	if again.LogAppendTime != 9000 {
		t.Errorf("log append time of the duplicate = %v, want 9000", again.LogAppendTime)
	}
	if again.BaseOffset != 0 {
		t.Errorf("offset of the duplicate = %v, want 0", again.BaseOffset)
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
		"offset gap":           {index: 4, data: entry(3, 10)},
		"offset overlap":       {index: 4, data: entry(1, 10)},
		"decreasing timestamp": {index: 4, data: entry(2, 4)},
		"a torn batch":         {index: 4, data: torn},
		"too few batches":      {index: 4, data: miscounted},
		"an unknown kind":      {index: 4, data: append([]byte{9, 1}, make([]byte, 40)...)},
		"a gap of indexes":     {index: 5, data: nil},
		"an applied index":     {index: 2, data: entry(0, 10)},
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
	if got := s.p.HighWatermark(); got != 0 {
		t.Fatalf("high watermark before Apply = %v, want 0", got)
	}
	if got := s.p.End(); got != 3 {
		t.Fatalf("log end before Apply = %v, want 3", got)
	}
	if got := s.p.LastStable(); got != 0 {
		t.Fatalf("last stable offset before Apply = %v, want 0", got)
	}

	s.apply()
	if got := s.p.HighWatermark(); got != 3 {
		t.Errorf("high watermark after Apply = %v, want 3", got)
	}
	if got := s.p.LastStable(); got != 3 {
		t.Errorf("last stable offset after Apply = %v, want 3", got)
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

	duplicate := s.stage(batchSpec{producer: 7, seq: 1})
	if duplicate.BaseOffset != 1 {
		t.Errorf("base offset of an uncommitted batch's duplicate = %v, want 1", duplicate.BaseOffset)
	}
	if duplicate.EndOffset != 2 {
		t.Errorf("end offset of an uncommitted batch's duplicate = %v, want 2", duplicate.EndOffset)
	}
}

func TestStageRequiresLeader(t *testing.T) {
	p := New(Limits{})

	_, err := p.Stage(plainBatch("x").batch(), StageOptions{AppendTime: -1})
	if !isKafkaError(err, kerr.NotLeaderForPartition) {
		t.Errorf("Stage: got %v, want NOT_LEADER_FOR_PARTITION", err)
	}

	_, _, err = p.StageTrim(0)
	if !isKafkaError(err, kerr.NotLeaderForPartition) {
		t.Errorf("StageTrim: got %v, want NOT_LEADER_FOR_PARTITION", err)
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
		t.Fatalf("got epochs %v, want %v", before, want)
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
		t.Fatalf("an earlier Epochs result changed to %v, want %v", before, want)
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
		next, err = h.forEachBatch(data, func(b batch.Batch) {
			records, err := b.Records()
			if err != nil {
				t.Fatalf("decode entry %d: %v", i+1, err)
			}
			if got := records[0].Value[0]; got != 'v' {
				t.Fatalf("entry %d: the value starts with %q, want 'v'", i+1, got)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if next != 20 {
		t.Fatalf("got log end %d, want 20", next)
	}
}
