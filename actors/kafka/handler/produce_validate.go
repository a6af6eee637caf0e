package handler

import (
	"fmt"
	"math"
	"runtime"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// codecZstd is the zstd codec ID, which older request versions do not support.
const codecZstd = 4

// minDecompressionLimit is the decompressed size, in bytes, that is allowed for any batch. The
// limit is four times the topic's max.message.bytes if that is larger, up to batch.MaxDecompressed.
const minDecompressionLimit = 32 << 20

// compressionSlots is a process-wide semaphore for batch decompression and recompression. Each
// operation may allocate a decoder window, and highly compressed input is slow to decode. The work
// is CPU-bound, so more concurrency would not help.
var compressionSlots = make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))

// batchValidator validates a produced batch against its topic's settings.
type batchValidator struct {
	settings          *metadata.TopicSettings
	now               int64                // ms since the epoch
	recordErrorBudget int                  // maximum number of per-record errors to report
	inspector         *batch.Inspector     // nil unless schema IDs are validated
	headers           *batch.HeaderVisitor // nil unless tracing is enabled
	// limitsDelays is unset for dead letters, which copy the delivery time of an accepted record.
	limitsDelays bool

	recordErrors []kmsg.ProduceResponseTopicPartitionErrorRecord // invalid records of the rejected batch
	// malformed is set if the batch was rejected because its records could not be decoded.
	malformed bool
}

func newBatchValidator(c LocalNode, t *metadata.Topic) *batchValidator {
	return &batchValidator{now: c.Runtime().Now().UnixMilli(), settings: t.Settings()}
}

// validate verifies the records of a batch whose header is already checked. It returns the batch to
// store, with a corrected maximum timestamp and in the topic's codec.
func (bv *batchValidator) validate(b batch.Batch) (batch.Batch, *protocol.Error) {
	if b.AppendTime() {
		return nil, protocol.Errorf(kerr.InvalidTimestamp, "producers may not set the timestamp type to LogAppendTime")
	}
	if err := bv.checkSize(b); err != nil {
		return nil, err
	}

	target := bv.settings.Codec
	if target < 0 {
		target = b.Codec()
	}
	if b.Codec() != 0 || target != 0 {
		compressionSlots <- struct{}{}
		defer func() { <-compressionSlots }()
	}

	b.LimitZstdWindow()
	v, err := b.Verify(bv.recordConstraints())
	if err == nil {
		err = bv.rejectInvalidRecords(v.Invalid)
	} else {
		bv.malformed = err.Kafka == kerr.InvalidRecord
	}
	if err != nil {
		return nil, err
	}

	// Retention and timestamp lookups rely on the header's maximum timestamp, so a false value from
	// the producer must not be stored (ADR 17).
	if v.MaxTimestamp != b.MaxTimestamp() {
		b.SetMaxTimestamp(v.MaxTimestamp)
	}
	return bv.recompress(b, target)
}

func (bv *batchValidator) checkSize(b batch.Batch) *protocol.Error {
	if limit := bv.settings.MaxMessageBytes; len(b) > limit {
		hint := ""
		if limit >= batch.BaseMaxBytes {
			hint = " (values above 32 MiB are limited to " + memshare.Batch.String() + " of the node's memory)"
		}
		return protocol.Errorf(kerr.MessageTooLarge, "the batch is %d bytes, max.message.bytes is %d%s",
			len(b), limit, hint)
	}
	return nil
}

// recompress returns the batch in the topic's codec.
func (bv *batchValidator) recompress(b batch.Batch, codec int8) (batch.Batch, *protocol.Error) {
	if codec == b.Codec() {
		return b, nil
	}
	recompressed, err := b.RecompressLevel(codec, bv.settings.CodecLevel)
	if err != nil {
		return nil, protocol.Errorf(kerr.InvalidRecord, "%v", err)
	}

	// The batch can be larger in the topic's codec than in the producer's.
	return recompressed, bv.checkSize(recompressed)
}

// recordConstraints returns the key, timestamp, delay and decompressed size constraints from the
// topic's settings.
func (bv *batchValidator) recordConstraints() batch.VerifyOptions {
	decompressionLimit := max(minDecompressionLimit, 4*bv.settings.MaxMessageBytes)
	constraints := batch.VerifyOptions{
		Inspector:            bv.inspector,
		Headers:              bv.headers,
		RequireKey:           bv.settings.RequireKeys,
		MinTimestamp:         math.MinInt64,
		MaxTimestamp:         math.MaxInt64,
		MaxDecompressedBytes: min(decompressionLimit, batch.MaxDecompressed),
	}
	if s := bv.settings; !s.AppendTime {
		constraints.MinTimestamp = bv.now - s.BeforeMS
		constraints.MaxTimestamp = bv.now + min(s.AfterMS, math.MaxInt64-bv.now)
	}
	if p := &bv.settings.Policy; bv.limitsDelays && p.Delete && p.RetentionMS >= 0 {
		constraints.Delays = batch.DelayLimit{
			Enabled: true, Now: bv.now, RetentionMS: p.RetentionMS, AppendTime: bv.settings.AppendTime,
		}
	}
	return constraints
}

// maxRecordErrors limits the per-record errors in one Produce response. A few compressed bytes can
// expand to thousands of invalid records, and a request can contain many batches.
const maxRecordErrors = 10_000

// rejectInvalidRecords returns Kafka's error for a batch with invalid records, or nil if invalid is
// empty. It lists them in recordErrors so that the producer can resend the valid records (KIP-467).
// If they exceed recordErrorBudget, only the batch error is reported, as before KIP-467.
func (bv *batchValidator) rejectInvalidRecords(invalid []batch.InvalidRecord) *protocol.Error {
	if len(invalid) == 0 {
		return nil
	}

	err := protocol.Errorf(kerr.InvalidRecord,
		"One or more records have been rejected due to %d record errors in total", len(invalid))
	if slices.ContainsFunc(invalid, func(f batch.InvalidRecord) bool { return f.Reason == batch.InvalidTimestamp }) {
		err = protocol.Errorf(kerr.InvalidTimestamp, "One or more records have been rejected due to invalid timestamp")
	}

	if len(invalid) > bv.recordErrorBudget {
		return err
	}
	for _, f := range invalid {
		r := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		r.RelativeOffset = f.Index
		r.ErrorMessage = bv.recordErrorMessage(f)
		bv.recordErrors = append(bv.recordErrors, r)
	}
	return err
}

// missingKeyMessage is a variable so that record errors can share one pointer.
var missingKeyMessage = "Compacted topic cannot accept message without key"

func (bv *batchValidator) recordErrorMessage(f batch.InvalidRecord) *string {
	switch f.Reason {
	case batch.MissingKey:
		return &missingKeyMessage
	case batch.DelayExceedsRetention:
		return new(fmt.Sprintf("The record would expire before its %s: raise the topic's retention.ms of %d",
			batch.DeliveryTimeHeader, bv.settings.Policy.RetentionMS))
	}

	constraints := bv.recordConstraints()
	s := fmt.Sprintf("Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
		f.Timestamp, f.Index, constraints.MinTimestamp, constraints.MaxTimestamp)
	return &s
}

// Append writes a broker-generated batch to a partition that this node leads, with the same
// validation as Produce. Schemas are not validated, because a dead-letter topic must accept the
// records that consumers could not decode. done is called exactly once, on any goroutine, and must
// not block.
func Append(
	c LocalNode, s LocalStorage, image *metadata.Image, t *metadata.Topic, partition int32, b batch.Batch,
	done func(*protocol.Error),
) {
	l, err := lookupLeaderReplica(s, t, partition, -1)
	if err != nil {
		done(err)
		return
	}
	if err := image.CheckOperation(t, metadata.OpProduce); err != nil {
		done(err)
		return
	}

	validator := newBatchValidator(c, t)
	b, err = validator.validate(b)
	if err != nil {
		done(err)
		return
	}

	minISR := t.MinISR(l.partition)
	if len(l.view.InSync) < minISR {
		done(protocol.Errorf(kerr.NotEnoughReplicas, "%d replicas are in sync, min.insync.replicas is %d",
			len(l.view.InSync), minISR))
		return
	}

	l.ref.Append(&replica.AppendRequest{
		Batches:          b,
		Epoch:            -1,
		MinISR:           minISR,
		UseLogAppendTime: validator.settings.AppendTime,
		Done:             func(a replica.AppendResult) { done(a.Err) },
	})
}
