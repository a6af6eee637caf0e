package txn

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// The records of transactional ids stand on disks and are read by other builds, and by Kafka's
// tools: these are their bytes.
func TestRecordsAreWhatTheyWere(t *testing.T) {
	const key = "0000" + "000161"
	for name, test := range map[string]struct {
		is    *entry
		value string
	}{
		"new": {
			&entry{state: empty, last: None, timeout: 5, producer: 1, previous: None, next: None, updated: 9, started: None},
			"0001" + "0000000000000001" + "0000" + "00000005" + "00" + "00" + "0000000000000009" + "ffffffffffffffff" + "00",
		},
		"at its last epoch": {
			&entry{
				state: prepareCommit, version: 2, epoch: 32767, last: 32766, timeout: 5, producer: 1, previous: 3, next: 2, updated: 9, started: 8,
				topics: []Topic{{"t", []int32{0, 2}}},
			},
			"0001" + "0000000000000001" + "7fff" + "00000005" + "02" + "02" + "0274" + "03" + "00000000" + "00000002" + "00" + "0000000000000009" + "0000000000000008" +
				"04" + "0008" + "0000000000000003" + "0108" + "0000000000000002" + "0202" + "0002" + "e80702" + "7ffe",
		},
		"taken twice and never used": {
			&entry{state: empty, epoch: 1, last: None, timeout: 5, producer: 1, previous: None, next: None, updated: 9, started: None, unused: true},
			"0001" + "0000000000000001" + "0001" + "00000005" + "00" + "00" + "0000000000000009" + "ffffffffffffffff" + "01" + "e90700",
		},
		"with its newest shard": {
			&entry{state: ongoing, last: None, timeout: 5, producer: 1, previous: None, next: None, updated: 9, started: 8, topics: []Topic{{"t", []int32{0}}}, raftGroup: 300},
			"0001" + "0000000000000001" + "0000" + "00000005" + "01" + "02" + "0274" + "02" + "00000000" + "00" + "0000000000000009" + "0000000000000008" +
				"01" + "ea0708" + "000000000000012c",
		},
		"forgotten": {nil, ""},
	} {
		r := test.is.record("a")
		if got := hex.EncodeToString(r.Key); got != key {
			t.Errorf("%s: key %s, want %s", name, got, key)
		}
		if got := hex.EncodeToString(r.Value); got != test.value || (r.Value == nil) != (test.is == nil) {
			t.Errorf("%s: value %s, want %s", name, got, test.value)
		}
	}
}

// What cannot be read changes nothing; what Kafka wrote before there were tags is read.
func TestDamagedRecordsAreLeftOut(t *testing.T) {
	good := (&entry{state: completeCommit, epoch: 4, last: None, producer: 1, previous: None, next: None, topics: []Topic{}}).record("a")
	old, err := hex.DecodeString("0000" + "0000000000000007" + "0001" + "00000005" + "04" + "00000000" + "0000000000000009" + "0000000000000008")
	if err != nil {
		t.Fatal(err)
	}
	c := New(Config{})
	for name, test := range map[string]struct {
		record coordination.Record
		bad    bool
	}{
		"good":                 {good, false},
		"no key":               {coordination.Record{Value: good.Value}, true},
		"a cut key":            {coordination.Record{Key: good.Key[:4], Value: good.Value}, true},
		"of a newer version":   {coordination.Record{Key: []byte{0, 9, 1}, Value: good.Value}, false},
		"a cut value":          {coordination.Record{Key: good.Key, Value: good.Value[:20]}, true},
		"of a state not known": {coordination.Record{Key: good.Key, Value: append(append([]byte{}, good.Value[:16]...), append([]byte{99}, good.Value[17:]...)...)}, true},
		"without tags":         {coordination.Record{Key: recordKey("b"), Value: old}, false},
	} {
		if err := c.Replay(coordination.NoProducer, test.record); (err != nil) != test.bad {
			t.Errorf("%s: %v", name, err)
		}
	}
	if a, b := c.ids["a"], c.ids["b"]; len(c.ids) != 2 || a.epoch != 4 || b.producer != 7 || b.epoch != 1 || b.last != None || b.next != None {
		t.Errorf("known: %s", c.known())
	}
}
