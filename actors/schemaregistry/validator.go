package schemaregistry

import (
	"context"
	"errors"
	"math"
	"runtime"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/batch"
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
	// A batch moves to the large lane at a field of smallFieldBytes, or after smallTimeSlice.
	smallFieldBytes = 32 << 10
	smallTimeSlice  = 20 * time.Millisecond
	// largeTimeSlice is the time after which a batch returns to the end of the large lane's queue.
	largeTimeSlice = 250 * time.Millisecond
	// largeSlotBytes is the estimated memory for decoding a worst-case record of 1 MiB.
	largeSlotBytes = 64 << 20
)

// newLanes returns the counting semaphores that bound the CPU and memory use of validation. The
// cost of a record is proportional to its size, so expensive batches cannot occupy the small lane
// for long.
func newLanes(maxBytes int64) (small, large actors.Semaphore) {
	newLane := func(slots int) actors.Semaphore {
		lane := make(actors.Semaphore, max(1, slots))
		for range cap(lane) {
			lane.Release()
		}
		return lane
	}
	cores := runtime.GOMAXPROCS(0)
	return newLane(max(2, cores)), newLane(min(cores/2, int(maxBytes/largeSlotBytes)))
}

var errValidationTimeout = errors.New("validation timed out; send smaller batches or use the validation level id")

// validator implements host.Validator. It scans a batch until a record needs a newer state, a
// compiled schema or another time slice. It then releases its slot and buffers, waits, and resumes
// at that record.
type validator struct {
	service *Service
	checker recordChecker
	start   time.Time // of the request's first scan
	syncErr error     // set if the request's wait for the current state failed

	// State of the current batch.
	reportOnly bool
	inspector  batch.Inspector
	verdict    host.Verdict
}

// NewValidator implements host.Service.
func (s *Service) NewValidator(canDescribe func(topic string) bool) host.Validator {
	return &validator{service: s, checker: recordChecker{
		state: s.Cached(), cache: s.Formats(canceledContext), canDescribe: canDescribe,
	}}
}

// canceledContext restricts Formats to its cache.
var canceledContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Begin implements host.Validator.
func (v *validator) Begin(topic string, policy *metadata.SchemaPolicy) *batch.Inspector {
	v.checker.setTopic(topic, policy)
	v.reportOnly, v.verdict = policy.ReportOnly, host.Verdict{}
	if policy.Key.Decode || policy.Value.Decode {
		return nil
	}
	v.inspector = v.checker.newInspector(0, func(record *[2]batch.Field) bool {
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
	for large := false; v.verdict.Err == nil && v.nextIndex() < b.Count() && !v.isReportFull(); {
		switch err := v.scan(b, large); err {
		case nil: // the batch or the time slice has ended
			large = true
		case errStaleState:
			v.verdict.Err = v.sync()
		case errNotCompiled:
			v.verdict.Err = v.compile()
		default:
			v.verdict.Err = err
		}
	}
	return v.verdict
}

func (v *validator) nextIndex() int32 { return v.verdict.Valid + v.verdict.Invalid }

// isReportFull reports whether further records cannot change the response.
func (v *validator) isReportFull() bool {
	return !v.reportOnly && v.verdict.Invalid >= host.MaxViolations
}

func (v *validator) timeLeft() time.Duration {
	now, limit := v.service.node.Now(), validationTimeout
	if v.start.IsZero() {
		v.start = now
	}
	if v.reportOnly {
		limit = reportTimeout
	}
	return limit - now.Sub(v.start)
}

// scan checks records for one time slice.
func (v *validator) scan(b batch.Batch, large bool) (interruption error) {
	node := v.service.node
	lane, timeSlice, maxBytes := v.service.smallLane, smallTimeSlice, smallFieldBytes
	if large {
		lane, timeSlice, maxBytes = v.service.largeLane, largeTimeSlice, math.MaxInt
	}
	if left := v.timeLeft(); left <= 0 || node.Wait(left, lane, node.Stopping) != 0 {
		return errValidationTimeout
	}
	defer lane.Release()
	var end time.Time // excludes the time for skipping the checked records
	inspector := v.checker.newInspector(maxBytes, func(record *[2]batch.Field) bool {
		now := node.Now()
		if end.IsZero() {
			end = now.Add(timeSlice)
		}
		key, value := &record[0], &record[1]
		if now.After(end) || max(len(key.Data), len(key.Header), len(value.Data), len(value.Header)) == maxBytes {
			return false
		}
		interruption = v.checkRecord(record)
		return interruption == nil && !v.isReportFull()
	})
	if err := b.Inspect(v.nextIndex(), &inspector); err != nil {
		return err
	}
	return interruption
}

// checkRecord adds the next record to the verdict, unless it returns errStaleState or
// errNotCompiled.
func (v *validator) checkRecord(record *[2]batch.Field) error {
	switch err := v.checker.check(record); err {
	case nil:
		v.verdict.Valid++
	case errStaleState, errNotCompiled:
		return err
	default:
		if v.verdict.Invalid < host.MaxViolations {
			v.verdict.Violations = append(v.verdict.Violations, host.Violation{Index: v.nextIndex(), Reason: err.Error()})
		}
		v.verdict.Invalid++
	}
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
	state, err := s.Current(ctx)
	v.syncErr = err
	if err != nil {
		s.unreachable.Store(true)
		return err
	}
	v.checker.state, v.checker.isCurrent = state, true
	return nil
}

func (v *validator) compile() error {
	ctx, cancel := v.service.node.Timeout(v.service.node.Context, v.timeLeft())
	defer cancel()
	if _, ok := v.checker.compile(v.checker.uncompiled, v.service.Formats(ctx)); !ok {
		return errValidationTimeout
	}
	return nil
}
