package offsets

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// The record encoding must be stable because other versions and Kafka's tools read it.
func TestOffsetRecordEncodingGolden(t *testing.T) {
	for name, test := range map[string]struct {
		record     coordination.Record
		key, value string
	}{
		"default retention": {
			offsetRecord("g", offsetKey{"t", 2}, committedOffset{
				offset: 5, leaderEpoch: 4, metadata: "x", commitTime: 6, topicID: [16]byte{1},
			}),
			"00010001670001740000" + "0002",
			"0004000000000000000500000004" + "0278" + "0000000000000006" + "0100" +
				"1001000000000000000000000000000000",
		},
		"explicit expiration time": {
			offsetRecord("g", offsetKey{"t", 2}, committedOffset{
				offset:      5,
				leaderEpoch: 4,
				metadata:    "x",
				commitTime:  6,
				expireTime:  9,
				topicID:     [16]byte{1},
			}),
			"00010001670001740000" + "0002",
			"0004000000000000000500000004" + "0278" + "0000000000000006" + "0200" +
				"1001000000000000000000000000000000" + "f2e401" + "08" + "0000000000000009",
		},
	} {
		t.Run(name, func(t *testing.T) {
			goldentest.CheckHex(t, test.record.Key, test.key)
			goldentest.CheckHex(t, test.record.Value, test.value)
		})
	}
}

// Version 1 offset records have an expiration timestamp, which is -1 if unset.
func TestOffsetRecordV1ExpireTimestamp(t *testing.T) {
	for stored, want := range map[int64]int64{9: 9, -1: 0} {
		v := kmsg.NewOffsetCommitValue()
		v.Version, v.Offset, v.CommitTimestamp, v.ExpireTimestamp = 1, 5, 6, stored
		c := New(Config{}, fakeGroupTypes{})
		err := c.Replay(coordination.NoProducer, coordination.Record{
			Key: offsetRecordKey("g", offsetKey{"t", 2}), Value: v.AppendTo(nil),
		})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := c.groups["g"].offsets.get(offsetKey{"t", 2}); got.expireTime != want || got.offset != 5 {
			t.Errorf("%d: %+v", stored, got)
		}
	}
}
