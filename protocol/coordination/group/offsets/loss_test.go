package offsets

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

func TestOffsetRecordWithLossGolden(t *testing.T) {
	want := committedOffset{offset: 5, loss: lag.Loss{Offsets: 1, CountedTo: 2, Committed: 3, Time: 4}, skipped: true}
	record := offsetRecord("g", offsetKey{"t", 2}, want)
	goldentest.CheckHex(t, record.Value, "0004000000000000000500000000"+"01"+"0000000000000000"+"02"+
		"f4e40120"+"0000000000000001000000000000000200000000000000030000000000000004"+"f5e40100")

	change, err := New(Config{}, fakeGroupTypes{}).readOffset(record)
	if err != nil || change.offset != want {
		t.Errorf("got %+v and error %v, want %+v", change, err, want)
	}
}

// A stored skippedTag can have a value.
func TestOffsetRecordAfterResumeGolden(t *testing.T) {
	want := committedOffset{offset: 5, loss: lag.Loss{Offsets: 1, ResumedAt: 5}, skipped: true}
	value, err := hex.DecodeString("0004000000000000000500000000" + "01" + "0000000000000000" + "02" +
		"f4e40128" + "0000000000000001000000000000000000000000000000000000000000000000" + "0000000000000005" + "f5e4010106")
	if err != nil {
		t.Fatal(err)
	}
	record := coordination.Record{Key: offsetRecordKey("g", offsetKey{"t", 2}), Value: value}

	change, err := New(Config{}, fakeGroupTypes{}).readOffset(record)
	if err != nil || change.offset != want {
		t.Errorf("got %+v and error %v, want %+v", change, err, want)
	}
}

func TestUncertainLossGolden(t *testing.T) {
	want := lag.Loss{CountedTo: 2, Uncertain: true}
	value := encodeLoss(want)
	goldentest.CheckHex(t, value,
		"0000000000000000000000000000000200000000000000000000000000000000"+"0000000000000000"+"01")

	if got := decodeLoss(value); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Saving a loss must neither renew an offset's retention nor undo a transactional commit.
func TestSaveLossesPreservesOffsets(t *testing.T) {
	mgr := New(Config{}, fakeGroupTypes{})
	replay := func(producer coordination.Producer, partition int32, o committedOffset) {
		if err := mgr.Replay(producer, offsetRecord("g", offsetKey{"t", partition}, o)); err != nil {
			t.Fatal(err)
		}
	}
	replay(coordination.NoProducer, 0, committedOffset{offset: 1, commitTime: 7})
	replay(coordination.NoProducer, 1, committedOffset{offset: 1, commitTime: 7})
	replay(coordination.Producer{ID: 9, Transactional: true}, 1, committedOffset{offset: 50, commitTime: 8})

	loss := lag.Loss{Offsets: 4, CountedTo: 5}
	mgr.SaveLosses(9, "g", []PartitionOffset{
		{Topic: "t", Loss: loss}, {Topic: "t", Partition: 1, Loss: loss}, {Topic: "t", Partition: 2, Loss: loss},
	}, func(string) ([16]byte, int) { return [16]byte{}, 3 })
	g := mgr.groups["g"]
	g.completeTransaction(9, true)

	if o, _ := g.offsets.get(offsetKey{"t", 0}); o.loss != loss || o.offset != 1 || o.commitTime != 7 {
		t.Errorf("got %+v, want the unchanged offset with %+v", o, loss)
	}
	if o, _ := g.offsets.get(offsetKey{"t", 1}); o.offset != 50 {
		t.Errorf("got offset %d, want the transaction's offset 50", o.offset)
	}
	if o, ok := g.offsets.get(offsetKey{"t", 2}); ok {
		t.Errorf("got %+v for an offset that was deleted after the sample", o)
	}
}
