package txn

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// The record encoding must be stable because other versions and Kafka's tools read it.
func TestRecordEncodingGolden(t *testing.T) {
	const key = "0000" + "000161"
	for name, test := range map[string]struct {
		metadata *txnMetadata
		value    string
	}{
		"new": {
			&txnMetadata{
				state:             empty,
				lastProducerEpoch: None,
				timeoutMS:         5,
				producerID:        1,
				prevProducerID:    None,
				nextProducerID:    None,
				updateTime:        9,
				startTime:         None,
			},
			"0001" + "0000000000000001" + "0000" + "00000005" + "00" + "00" + "0000000000000009" +
				"ffffffffffffffff" + "00",
		},
		"epoch exhausted": {
			&txnMetadata{
				state:             prepareCommit,
				version:           2,
				epoch:             32767,
				lastProducerEpoch: 32766,
				timeoutMS:         5,
				producerID:        1,
				prevProducerID:    3,
				nextProducerID:    2,
				updateTime:        9,
				startTime:         8,
				topics:            []Topic{{"t", []int32{0, 2}}},
			},
			"0001" + "0000000000000001" + "7fff" + "00000005" + "02" + "02" + "0274" + "03" + "00000000" + "00000002" +
				"00" + "0000000000000009" + "0000000000000008" +
				"04" + "0008" + "0000000000000003" + "0108" + "0000000000000002" + "0202" + "0002" + "e80702" + "7ffe",
		},
		"initialized twice and never used": {
			&txnMetadata{
				state:             empty,
				epoch:             1,
				lastProducerEpoch: None,
				timeoutMS:         5,
				producerID:        1,
				prevProducerID:    None,
				nextProducerID:    None,
				updateTime:        9,
				startTime:         None,
				unused:            true,
			},
			"0001" + "0000000000000001" + "0001" + "00000005" + "00" + "00" + "0000000000000009" + "ffffffffffffffff" +
				"01" + "e90700",
		},
		"with Raft group": {
			&txnMetadata{
				state:             ongoing,
				lastProducerEpoch: None,
				timeoutMS:         5,
				producerID:        1,
				prevProducerID:    None,
				nextProducerID:    None,
				updateTime:        9,
				startTime:         8,
				topics:            []Topic{{"t", []int32{0}}},
				raftGroup:         300,
			},
			"0001" + "0000000000000001" + "0000" + "00000005" + "01" + "02" + "0274" + "02" + "00000000" + "00" +
				"0000000000000009" + "0000000000000008" +
				"01" + "ea0708" + "000000000000012c",
		},
		"tombstone": {nil, ""},
	} {
		r := test.metadata.encodeRecord("a")
		if got := hex.EncodeToString(r.Key); got != key {
			t.Errorf("%s: got key %s, want %s. %s", name, got, key, goldentest.Advice)
		}
		if got := hex.EncodeToString(r.Value); got != test.value || (r.Value == nil) != (test.metadata == nil) {
			t.Errorf("%s: got value %s, want %s. %s", name, got, test.value, goldentest.Advice)
		}
	}
}

// Malformed records have no effect. Kafka records that predate tagged fields are accepted.
func TestReplaySkipsCorruptRecords(t *testing.T) {
	good := (&txnMetadata{
		state:             completeCommit,
		epoch:             4,
		lastProducerEpoch: None,
		producerID:        1,
		prevProducerID:    None,
		nextProducerID:    None,
		topics:            []Topic{},
	}).encodeRecord("a")
	old, err := hex.DecodeString("0000" + "0000000000000007" + "0001" + "00000005" + "04" + "00000000" +
		"0000000000000009" + "0000000000000008")
	if err != nil {
		t.Fatal(err)
	}
	c := New(Config{})
	for name, test := range map[string]struct {
		record  coordination.Record
		wantErr bool
	}{
		"good":              {good, false},
		"no key":            {coordination.Record{Value: good.Value}, true},
		"truncated key":     {coordination.Record{Key: good.Key[:4], Value: good.Value}, true},
		"newer key version": {coordination.Record{Key: []byte{0, 9, 1}, Value: good.Value}, false},
		"truncated value":   {coordination.Record{Key: good.Key, Value: good.Value[:20]}, true},
		"unknown state": {coordination.Record{
			Key:   good.Key,
			Value: append(append([]byte{}, good.Value[:16]...), append([]byte{99}, good.Value[17:]...)...),
		}, true},
		"without tags": {coordination.Record{Key: recordKey("b"), Value: old}, false},
	} {
		if err := c.Replay(coordination.NoProducer, test.record); (err != nil) != test.wantErr {
			t.Errorf("%s: %v", name, err)
		}
	}
	if a, b := c.transactions["a"], c.transactions["b"]; len(c.transactions) != 2 || a.epoch != 4 ||
		b.producerID != 7 || b.epoch != 1 || b.lastProducerEpoch != None || b.nextProducerID != None {
		t.Errorf("unexpected state after replay: %s", c.dumpState())
	}
}

// A key with trailing bytes decodes without an error, so Replay must supply the cause itself.
func TestReplayExplainsNonCanonicalKey(t *testing.T) {
	record := coordination.Record{Key: append(recordKey("a"), 0)}
	err := New(Config{}).Replay(coordination.NoProducer, record)

	want := "txn: decoding transactional ID record key: non-canonical encoding"
	if err == nil || err.Error() != want {
		t.Errorf("got error %v, want %q", err, want)
	}
}
