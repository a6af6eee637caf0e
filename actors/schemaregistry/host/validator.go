package host

import (
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Validator checks the batches of one Produce request, in order, against the schema policies of
// their topics. The batches share one time limit. It is not safe for concurrent use.
type Validator interface {
	// Begin starts a batch. The caller should pass the result, which may be nil, to
	// Batch.Verify. The inspector never blocks, and usually leaves no work for Finish.
	Begin(topic string, policy *metadata.SchemaPolicy) *batch.Inspector
	// Finish returns the verdict for the batch, which must have passed Batch.Verify. It may wait
	// for the registry or for CPU time, so the caller must not hold a shared semaphore.
	Finish(b batch.Batch) Verdict
}

// MaxViolations limits the violations that a Verdict describes.
const MaxViolations = 100

// Verdict is the result of validating a batch.
type Verdict struct {
	Valid, Invalid int32       // record counts; the remaining records were not checked
	Violations     []Violation // at most MaxViolations, in the order of the batch
	Err            error       // the temporary condition that ended the validation early, if any
}

// Violation describes an invalid record.
type Violation struct {
	Index  int32 // position in the batch
	Reason string
}
