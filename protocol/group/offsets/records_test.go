package offsets

import (
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// The records of offsets stand on disks and are read by other builds, and by Kafka's tools: these
// are their bytes.
func TestOffsetsAreWhatTheyWere(t *testing.T) {
	for name, test := range map[string]struct {
		record     coordination.Record
		key, value string
	}{
		"an offset": {
			offsetRecord("g", offsetKey{"t", 2}, committedOffset{offset: 5, leaderEpoch: 4, metadata: "x", commitTime: 6, topicID: [16]byte{1}}),
			"00010001670001740000" + "0002",
			"0004000000000000000500000004" + "0278" + "0000000000000006" + "0100" + "1001000000000000000000000000000000",
		},
		"an offset that is kept for a time of its own": {
			offsetRecord("g", offsetKey{"t", 2}, committedOffset{offset: 5, leaderEpoch: 4, metadata: "x", commitTime: 6, expireTime: 9, topicID: [16]byte{1}}),
			"00010001670001740000" + "0002",
			"0004000000000000000500000004" + "0278" + "0000000000000006" + "0200" + "1001000000000000000000000000000000" + "f2e401" + "08" + "0000000000000009",
		},
	} {
		if got := hex.EncodeToString(test.record.Key); got != test.key {
			t.Errorf("%s: key %s, want %s", name, got, test.key)
		}
		if got := hex.EncodeToString(test.record.Value); got != test.value {
			t.Errorf("%s: value %s, want %s", name, got, test.value)
		}
	}
}

// Version 1 of Kafka's record has a field for an offset's own time of expiry, -1 if there is none.
func TestExpiryInKafkasFirstRecords(t *testing.T) {
	for said, want := range map[int64]int64{9: 9, -1: 0} {
		v := kmsg.NewOffsetCommitValue()
		v.Version, v.Offset, v.CommitTimestamp, v.ExpireTimestamp = 1, 5, 6, said
		c := New(Config{}, strangers{})
		err := c.Replay(coordination.NoProducer, coordination.Record{Key: offsetRecordKey("g", offsetKey{"t", 2}), Value: v.AppendTo(nil)})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.groups["g"].offsets[offsetKey{"t", 2}]; got.expireTime != want || got.offset != 5 {
			t.Errorf("%d: %+v", said, got)
		}
	}
}
