package offsets

import (
	"bytes"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

func decodeHex(t *testing.T, text string) []byte {
	t.Helper()
	value, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// checkSkippedAt5 verifies that a stored value with a lossTag yields its offset and its skip.
func checkSkippedAt5(t *testing.T, value string) {
	t.Helper()
	record := coordination.Record{Key: offsetRecordKey("g", offsetKey{"t", 2}), Value: decodeHex(t, value)}

	change, err := New(Config{}, fakeGroupTypes{}).readOffset(record)
	if want := (committedOffset{offset: 5, skipped: true}); err != nil || change.deleted || change.offset != want {
		t.Errorf("got %+v and error %v, want %+v", change, err, want)
	}
}

func TestOffsetRecordWithLossGolden(t *testing.T) {
	checkSkippedAt5(t, "0004000000000000000500000000"+"01"+"0000000000000000"+"02"+
		"f4e40120"+"0000000000000001000000000000000200000000000000030000000000000004"+"f5e40100")
}

// A stored skippedTag can have a value.
func TestOffsetRecordAfterResumeGolden(t *testing.T) {
	checkSkippedAt5(t, "0004000000000000000500000000"+"01"+"0000000000000000"+"02"+
		"f4e40128"+"0000000000000001000000000000000000000000000000000000000000000000"+"0000000000000005"+"f5e4010106")
}

// A placeholder is no commit, and keeps no group alive.
func TestUncertainLossGolden(t *testing.T) {
	placeholder := kmsg.NewOffsetCommitValue()
	placeholder.Version, placeholder.Offset = offsetValueVersion, -1
	placeholder.UnknownTags.Set(lossTag, decodeHex(t,
		"0000000000000000000000000000000200000000000000000000000000000000"+"0000000000000000"+"01"))

	mgr := New(Config{}, fakeGroupTypes{})
	for _, record := range []coordination.Record{
		offsetRecord("g", offsetKey{"t", 0}, committedOffset{offset: 7}),
		{Key: offsetRecordKey("g", offsetKey{"t", 1}), Value: placeholder.AppendTo(nil)},
		{Key: offsetRecordKey("uncommitted", offsetKey{"t", 1}), Value: placeholder.AppendTo(nil)},
	} {
		if err := mgr.Replay(coordination.NoProducer, record); err != nil {
			t.Fatal(err)
		}
	}

	all := mgr.Stats(func(string) ([16]byte, int) { return [16]byte{}, 2 })
	want := PartitionOffset{Topic: "t", Offset: 7}
	if len(all) != 1 || len(all[0].Offsets) != 1 || all[0].Offsets[0] != want {
		t.Errorf("got %+v, want only one group with %+v", all, want)
	}
}

func TestPlaceholdersLeaveTheLog(t *testing.T) {
	placeholder := kmsg.NewOffsetCommitValue()
	placeholder.Version, placeholder.Offset = offsetValueVersion, -1
	placeholder.UnknownTags.Set(lossTag, nil)
	unused, replaced := offsetRecordKey("g", offsetKey{"t", 0}), offsetRecordKey("g", offsetKey{"t", 1})

	mgr := New(Config{}, fakeGroupTypes{})
	producer := coordination.Producer{ID: 9, Transactional: true}
	if err := errors.Join(
		mgr.Replay(coordination.NoProducer, coordination.Record{Key: unused, Value: placeholder.AppendTo(nil)}),
		mgr.Replay(coordination.NoProducer, coordination.Record{Key: replaced, Value: placeholder.AppendTo(nil)}),
		mgr.Replay(producer, offsetRecord("g", offsetKey{"t", 1}, committedOffset{offset: 7})),
	); err != nil {
		t.Fatal(err)
	}

	// A tombstone for the second placeholder would undo the transaction's commit.
	mgr.ApplyRetention(0)
	mgr.ApplyRetention(0)
	var got []coordination.Record
	for _, w := range mgr.TakeWrites() {
		got = append(got, w.Records...)
	}
	if len(got) != 1 || !bytes.Equal(got[0].Key, unused) || got[0].Value != nil {
		t.Errorf("got %+v, want one tombstone with the key %x", got, unused)
	}
}
