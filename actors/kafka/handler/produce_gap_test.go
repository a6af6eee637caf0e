package handler_test

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// OUT_OF_ORDER_SEQUENCE_NUMBER makes librdkafka duplicate records, so it must be reserved for gaps
// that a retry will not fill.
func TestSequenceGapIsRetriableAfterRejection(t *testing.T) {
	type send struct {
		epoch    int16
		sequence int32
		want     *kerr.Error
	}
	rejected, retry, gap := kerr.NotEnoughReplicas, kerr.RequestTimedOut, kerr.OutOfOrderSequenceNumber

	c := newCluster(t, map[string]string{"min.insync.replicas": "2"})
	c.addUnreachableReplica()

	// Only acks=all needs the unreachable replica.
	produce := func(producer int64, s send) *kerr.Error {
		acks := int16(1)
		if s.want == rejected {
			acks = -1
		}
		b := batch.Build(newRecords(1))
		b.SetProducer(producer, s.epoch, s.sequence)
		return kerr.TypedErrorForCode(c.produce(9, acks, b).ErrorCode)
	}

	for producer, test := range []struct {
		name  string
		sends []send
	}{
		{"pipelined batches", []send{
			{sequence: 0},
			{sequence: 1, want: rejected}, {sequence: 2, want: retry}, {sequence: 3, want: retry},
			{sequence: 1, want: rejected}, {sequence: 2, want: retry}, {sequence: 3, want: retry},
			{sequence: 1}, {sequence: 2}, {sequence: 3},
		}},
		{"first batch of a producer", []send{
			{sequence: 0, want: rejected}, {sequence: 1, want: retry},
			{sequence: 0}, {sequence: 1},
		}},
		{"first batch of an epoch", []send{
			{sequence: 0},
			{epoch: 1, sequence: 0, want: rejected}, {epoch: 1, sequence: 1, want: retry},
			{epoch: 1, sequence: 0}, {epoch: 1, sequence: 1},
		}},
		{"sequence wraparound", []send{
			{sequence: math.MaxInt32 - 1, want: retry}, {sequence: math.MaxInt32 - 1}, // confirms its first sequence
			{sequence: math.MaxInt32, want: rejected}, {sequence: 0, want: retry},
			{sequence: math.MaxInt32}, {sequence: 0},
		}},
		{"abandoned batch", []send{
			{sequence: 0},
			{sequence: 1, want: rejected}, {sequence: 1, want: rejected},
			{sequence: 2, want: retry}, {sequence: 2, want: gap},
		}},
		{"true gap after other producers' rejections", []send{{sequence: 0}, {sequence: 2, want: gap}}},
		{"true gap after its own rejection", []send{
			{sequence: 0}, {sequence: 5, want: rejected}, {sequence: 5, want: gap},
		}},
		{"true gap after a rejection in another epoch", []send{
			{sequence: 0}, {sequence: 1, want: rejected}, {epoch: 1, sequence: 2, want: gap},
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			for i, s := range test.sends {
				if got := produce(int64(producer), s); got != s.want {
					t.Fatalf("batch %d with sequence %d: got %v, want %v", i, s.sequence, got, s.want)
				}
			}
		})
	}

	t.Run("more rejections than a replica tracks", func(t *testing.T) {
		const producer = 100
		if err := produce(producer, send{sequence: 0}); err != nil {
			t.Fatal(err)
		}
		for other := range int64(partition.MaxRejectedBatches + 1) {
			produce(producer+1+other, send{want: rejected})
		}

		produce(producer, send{sequence: 1, want: rejected})
		if got := produce(producer, send{sequence: 2}); got != retry {
			t.Errorf("batch after the rejection: got %v, want %v", got, retry)
		}
		if got := produce(producer, send{sequence: 5}); got != gap {
			t.Errorf("true gap: got %v, want %v", got, gap)
		}
	})
}
