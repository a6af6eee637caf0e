package history

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// appendOp is an append at an offset by the leader of an epoch.
type appendOp struct {
	offset int64
	epoch  int32
}

// readOp is a high watermark read from the leader of an epoch.
type readOp struct {
	watermark int64
	epoch     int32
}

// partitionState is the log length and the highest observed epoch.
type partitionState struct {
	length int64
	epoch  int32
}

// partitionModel is the sequential specification of a partition. Appends extend the log and reads
// return its length. A former leader may return a stale length but cannot append.
//
// The model omits record values, which Check verifies (see Reused), so its state is small and
// porcupine is fast.
var partitionModel = porcupine.Model{
	Init: func() any { return partitionState{} },
	Step: func(state, in, _ any) (bool, any) {
		s := state.(partitionState)
		switch op := in.(type) {
		case appendOp:
			valid := op.offset == s.length && op.epoch >= s.epoch
			return valid, partitionState{length: op.offset + 1, epoch: op.epoch}
		case readOp:
			if op.epoch < s.epoch {
				return op.watermark <= s.length, s
			}
			return op.watermark == s.length, partitionState{length: s.length, epoch: op.epoch}
		}
		return false, s
	},
	DescribeOperation: func(in, _ any) string { return fmt.Sprintf("%+v", in) },
}

// MaxOperations limits the operations per partition in Linearizable, because porcupine's memory use
// is quadratic.
const MaxOperations = 20_000

// Linearizable returns an error if the appends and high watermark reads of p are not linearizable,
// or if the check times out. Every record must belong to h, be in its own batch and not be trimmed.
// It complements Check by detecting stale and premature reads.
func Linearizable(h History, final []ConsumedRecord, p Partition, timeout time.Duration) error {
	ops := buildOperations(h, final, p)
	if len(ops) > MaxOperations {
		return fmt.Errorf("%s: %d operations exceed the maximum of %d", p, len(ops), MaxOperations)
	}

	switch result := porcupine.CheckOperationsTimeout(partitionModel, ops, timeout); result {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return fmt.Errorf("%s: history of %d operations is not linearizable: %s",
			p, len(ops), describeFirstViolation(ops, timeout))
	default:
		return fmt.Errorf("%s: %d operations could not be checked within %s", p, len(ops), timeout)
	}
}

// buildOperations converts the history for porcupine. A send with an unknown outcome is dropped if
// it is absent from the final log, and has no upper time bound otherwise. An acknowledged send is
// always included, so its loss fails the check.
func buildOperations(h History, final []ConsumedRecord, p Partition) (ops []porcupine.Operation) {
	byValue := map[string]ConsumedRecord{}
	for _, s := range final {
		if s.Partition == p {
			byValue[s.Value] = s
		}
	}

	for i, s := range h.Sends {
		if s.Partition != p {
			continue
		}

		at, found := byValue[s.Value]
		op := porcupine.Operation{
			ClientId: i,
			Input:    appendOp{offset: at.Offset, epoch: at.Epoch},
			Call:     s.Invoked.UnixNano(),
			Return:   math.MaxInt64,
		}
		switch {
		case s.Outcome == Acked:
			op.Input = appendOp{offset: s.Offset, epoch: at.Epoch}
			op.Return = s.Returned.UnixNano()
		case !found:
			continue
		}
		ops = append(ops, op)
	}

	for i, a := range h.Watermarks[p] {
		ops = append(ops, porcupine.Operation{
			ClientId: len(h.Sends) + i,
			Input:    readOp{watermark: a.Offset, epoch: a.Epoch},
			Call:     a.Invoked.UnixNano(),
			Return:   a.Returned.UnixNano(),
		})
	}
	return ops
}

// describeFirstViolation finds the shortest non-linearizable prefix, ordered by completion time,
// and describes its last operation.
func describeFirstViolation(ops []porcupine.Operation, timeout time.Duration) string {
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return int(min(1, max(-1, a.Return-b.Return))) })

	from, to := 0, len(ops) // ops[:from] is linearizable and ops[:to] is not
	for from+1 < to {
		middle := (from + to) / 2
		if porcupine.CheckOperationsTimeout(partitionModel, historyPrefix(ops, middle), timeout) == porcupine.Ok {
			from = middle
		} else {
			to = middle
		}
	}

	last := ops[to-1]
	return fmt.Sprintf("first invalid operation is %+v, invoked at %s",
		last.Input, time.Unix(0, last.Call).Format(timeFormat))
}

// historyPrefix returns the first n operations and any appends then in flight, which are marked as
// never completing.
func historyPrefix(ops []porcupine.Operation, n int) []porcupine.Operation {
	prefix := slices.Clone(ops[:n])
	for _, op := range ops[n:] {
		if _, appends := op.Input.(appendOp); appends && op.Call < ops[n-1].Return {
			op.Return = math.MaxInt64
			prefix = append(prefix, op)
		}
	}
	return prefix
}
