package batch

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// Markers round-trip and match the format that Kafka clients decode.
func TestMarkers(t *testing.T) {
	for _, want := range []Marker{
		{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 12, Commit: true},
		{ProducerID: 1 << 40, ProducerEpoch: 32767, CoordinatorEpoch: -1},
	} {
		b := want.Batch(1234)
		if got, ok := b.Marker(); !ok || got != want {
			t.Errorf("%+v reads as %+v, %v", want, got, ok)
		}
		if whole, rest, ok := Next(b); !ok || len(rest) > 0 || whole.CRC() != whole.checksum() {
			t.Error("marker batch is incomplete or has an invalid CRC")
		}
		if !b.Control() || !b.Transactional() || b.BaseSequence() != -1 || b.MaxTimestamp() != 1234 {
			t.Errorf("the batch of a marker has attributes %x and sequence %d", b.Attributes(), b.BaseSequence())
		}
		records, err := b.Records()
		if err != nil || len(records) != 1 {
			t.Fatal(records, err)
		}
		var key kmsg.ControlRecordKey
		var value kmsg.EndTxnMarker
		if err := key.ReadFrom(records[0].Key); err != nil ||
			(key.Type == kmsg.ControlRecordKeyTypeCommit) != want.Commit {
			t.Errorf("a client reads the key as %+v: %v", key, err)
		}
		if err := value.ReadFrom(records[0].Value); err != nil || value.CoordinatorEpoch != want.CoordinatorEpoch {
			t.Errorf("a client reads the value as %+v: %v", value, err)
		}
	}
}

// Other batch types must not end a transaction.
func TestMarkerRejectsOtherBatches(t *testing.T) {
	good := Marker{ProducerID: 7, Commit: true}.Batch(0)
	data := append(Batch(nil), good...)
	data.SetTransaction(true, false)
	leaderChange := kbin.AppendInt16(kbin.AppendInt16(nil, 0), 2)
	other := Build([]Record{{Key: leaderChange, Value: make([]byte, 6)}})
	other.SetProducer(7, 0, NoSequence)
	other.SetTransaction(false, true)
	for name, b := range map[string]Batch{
		"data": data, "a control record of another kind": other, "an emptied batch": good.WithoutRecords(),
		"no producer ID": {},
	} {
		if len(b) == 0 {
			b = append(Batch(nil), good...)
			b.SetProducer(-1, -1, NoSequence)
		}
		if m, ok := b.Marker(); ok {
			t.Errorf("%s: unexpectedly decoded as marker %+v", name, m)
		}
	}
}

// The stored marker encoding must not change.
func TestGoldenMarker(t *testing.T) {
	b := Marker{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 12, Commit: true}.Batch(1234)
	const want = "000000000000000000000042ffffffff02ede05fd200300000000000000000000004d200000000000004d2" +
		"00000000000000070003ffffffff00000001" + "2000000008000000010c00000000000c00"
	goldentest.CheckHex(t, b, want)
}
