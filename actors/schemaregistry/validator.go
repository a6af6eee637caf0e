package schemaregistry

import (
	"cmp"
	"errors"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// validationTimeout limits the validation of one request. It is below the clients' request
	// timeouts.
	validationTimeout = 10 * time.Second
	// reportTimeout replaces validationTimeout for topics that only report violations.
	reportTimeout = time.Second
	// syncTimeout limits a request's wait for schemas that the node does not know.
	syncTimeout = time.Second

	// maxInlineLookups limits the distinct schemas that are looked up during Batch.Verify.
	maxInlineLookups = 64
	// smallFieldBytes is the size from which a key or value needs more than the small lane.
	smallFieldBytes = 32 << 10
)

// A batch starts in the small lane, and moves to the next lane at a record that exceeds a limit. It
// also leaves the small lane after one time slice. Costly records thus cannot delay cheaper ones.
const (
	smallLane = iota
	mediumLane
	largeLane
	numLanes
)

var laneLimits = [numLanes]struct {
	fieldBytes, steps int           // per key or value
	memoryBytes       int64         // estimated from these limits
	timeSlice         time.Duration // after which the batch queues again
}{
	smallLane: {
		fieldBytes: smallFieldBytes, steps: schema.MaxValidationSteps / 128,
		memoryBytes: 1 << 20, timeSlice: 20 * time.Millisecond,
	},
	mediumLane: {
		fieldBytes: 2 << 20, steps: schema.MaxValidationSteps / 8,
		memoryBytes: 15 << 20, timeSlice: 250 * time.Millisecond,
	},
	largeLane: {
		fieldBytes: math.MaxInt, steps: schema.MaxValidationSteps,
		memoryBytes: 128 << 20, timeSlice: 250 * time.Millisecond,
	},
}

func newValidationLanes(pool *workPool) [numLanes]*lane {
	cores := runtime.GOMAXPROCS(0)
	return [numLanes]*lane{
		smallLane:  {pool: pool, slots: max(2, cores)},
		mediumLane: {pool: pool, slots: max(1, cores/2)},
		largeLane:  {pool: pool, slots: max(1, cores/4)},
	}
}

var errValidationTimeout = errors.New("validation timed out; send smaller batches or use the validation level id")

// validator implements host.Validator. It scans a batch until a record needs a newer state, a
// compiled schema or another time slice. It then releases its slot and buffers, waits, and resumes
// at that record. A batch whose schemas exceed one workingSet takes several passes.
//
// Clients control both schemas and records, so one batch can be very expensive. Scanning it to the
// end would occupy a slot for that whole time, and waiting within a scan would retain the slot,
// buffers and compiled schemas. The waits do block the connection's reader, which preserves the
// order of its batches and applies backpressure.
type validator struct {
	service *Service
	tenant  fairshare.Tenant
	checker recordChecker
	start   time.Time // of the request's first scan
	syncErr error     // set if the request's wait did not obtain all schemas

	// State of the current batch.
	reportOnly bool
	inspector  batch.Inspector
	laneIndex  int
	cursor     batchCursor
	verdict    host.Verdict
}

// NewValidator implements host.Service.
func (s *Service) NewValidator(tenant fairshare.Tenant, a authz.Authorizer, c authz.Client) host.Validator {
	return &validator{service: s, tenant: tenant, checker: recordChecker{state: s.Cached(), access: s.NewAccess(a, c)}}
}

// Begin implements host.Validator.
func (v *validator) Begin(topic string, policy *metadata.SchemaPolicy) *batch.Inspector {
	v.checker.setTopic(topic, policy)
	v.reportOnly = policy.ReportOnly
	v.verdict = host.Verdict{}

	// A policy that decodes records leaves all checks to the resumable passes of Finish. Other
	// policies check the IDs while the batch is verified.
	if policy.Key.Decode || policy.Value.Decode {
		return nil
	}

	v.inspector = v.checker.newInspector(0, func(record *[2]batch.Field) bool {
		// This runs without a slot and cannot wait, so it stops at the first record that needs more
		// work or is invalid. Finish resumes at that record and reports any violation.
		if v.checker.lookups > maxInlineLookups || v.checker.check(record) != nil {
			return false
		}
		v.verdict.Valid++
		return true
	})
	return &v.inspector
}

// Finish implements host.Validator.
func (v *validator) Finish(b batch.Batch) host.Verdict {
	v.laneIndex = smallLane
	v.cursor = newBatchCursor(v.verdict.Valid, b.Count())
	for v.shouldContinue() {
		v.runPass(b)
		v.cursor.rewind()
	}

	// Deferred records are checked in later passes, so the violations can be out of order.
	slices.SortFunc(v.verdict.Violations, func(a, b host.Violation) int { return cmp.Compare(a.Index, b.Index) })
	return v.verdict
}

// runPass checks the remaining records whose schemas fit in one working set.
func (v *validator) runPass(b batch.Batch) {
	v.checker.schemas = workingSet{}
	var compileBytes int64
	for v.shouldContinue() {
		err := v.scan(b, compileBytes)
		compileBytes = 0
		switch err {
		case nil: // the pass or the time slice has ended
			v.laneIndex = max(v.laneIndex, mediumLane)
		case errLaneLimit:
			v.laneIndex++
		case errStaleState:
			v.verdict.Err = v.sync()
		case errNotCompiled:
			compileBytes = v.checker.formats.neededBytes
		default:
			v.verdict.Err = err
		}
	}
}

func (v *validator) shouldContinue() bool {
	return v.verdict.Err == nil && !v.cursor.isAtEnd() && !v.isReportFull()
}

// isReportFull reports whether further records cannot change the response.
func (v *validator) isReportFull() bool {
	return !v.reportOnly && v.verdict.Invalid >= host.MaxViolations
}

func (v *validator) timeLeft() time.Duration {
	now := v.service.node.Now()
	if v.start.IsZero() {
		v.start = now
	}

	limit := validationTimeout
	if v.reportOnly {
		limit = reportTimeout
	}

	return limit - now.Sub(v.start)
}

// scan checks records for one time slice, within the limits of a lane. If compileBytes is positive,
// it runs in a compilation slot with that much memory for parsing. It then uses each schema as soon
// as it is parsed, so that an eviction cannot prevent progress.
func (v *validator) scan(b batch.Batch, compileBytes int64) (interruption error) {
	s := v.service
	node := s.node
	limits := laneLimits[v.laneIndex]
	lane := s.lanes[v.laneIndex]
	if compileBytes > 0 {
		lane = s.compiler.recordLane
	}

	job := lane.enqueue(v.tenant, v.checker.topic, limits.memoryBytes+compileBytes)
	defer job.release()
	if left := v.timeLeft(); left <= 0 || node.Wait(left, job.started, node.Stopping) != 0 {
		return errValidationTimeout
	}

	v.checker.formats = &formats{compiler: s.compiler, tenant: v.tenant, grantedBytes: compileBytes}
	v.checker.maxSteps = limits.steps
	defer v.checker.releaseSchemas()

	var end time.Time // excludes the time for skipping the checked records
	inspector := v.checker.newInspector(limits.fieldBytes, func(record *[2]batch.Field) bool {
		if v.cursor.isChecked() {
			v.cursor.finishRecord()
			return true
		}

		now := node.Now()
		if end.IsZero() {
			end = now.Add(limits.timeSlice)
		}
		if now.After(end) {
			return false
		}

		// The inspector reads at most fieldBytes, so a field of that size may be incomplete.
		key, value := &record[0], &record[1]
		longest := max(len(key.Data), len(key.Header), len(value.Data), len(value.Header))
		if longest == limits.fieldBytes {
			interruption = errLaneLimit
		} else {
			interruption = v.checkRecord(record)
		}
		return interruption == nil && !v.isReportFull()
	})

	if err := b.Inspect(v.cursor.next, &inspector); err != nil {
		return err
	}
	return interruption
}

// checkRecord adds the next record to the verdict or defers it, unless it returns errStaleState,
// errNotCompiled or errLaneLimit.
func (v *validator) checkRecord(record *[2]batch.Field) error {
	switch err := v.checker.check(record); err {
	case nil:
		v.verdict.Valid++
	case errDeferred:
		v.cursor.deferRecord()
		return nil
	case errStaleState, errNotCompiled, errLaneLimit:
		return err
	default:
		if v.verdict.Invalid < host.MaxViolations {
			violation := host.Violation{Index: v.cursor.next, Reason: err.Error()}
			v.verdict.Violations = append(v.verdict.Violations, violation)
		}
		v.verdict.Invalid++
	}

	v.cursor.finishRecord()
	v.checker.finishRecord()
	return nil
}

// sync obtains the schemas that were registered before the request. It waits at most once per
// request. During an outage, a report-only topic does not wait, so that its producers retain their
// throughput.
func (v *validator) sync() error {
	s := v.service
	if v.syncErr != nil {
		return v.syncErr
	}
	if v.reportOnly && s.unreachable.Load() {
		s.joinRound() // detects the recovery
		return unavailable("the node cannot read the _schemas topic")
	}

	ctx, cancel := s.node.Timeout(s.node.Context, syncTimeout)
	defer cancel()
	incomplete := s.CheckComplete() // After the read, a promotion could hide that it was incomplete.
	state, err := s.Current(ctx)
	v.syncErr = err
	if err != nil {
		s.unreachable.Store(true)
		return err
	}

	// While a mirror supplies the schemas, an unknown ID may only be late. The state then does not
	// count as current, so such an ID leads back here and returns the retriable error instead of a
	// violation.
	v.syncErr = incomplete
	v.checker.state = state
	v.checker.isCurrent = incomplete == nil
	return nil
}
