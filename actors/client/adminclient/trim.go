package adminclient

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/protocol/timetext"
)

var errTrimUnconfirmed = errors.New("the broker returned no result for the partition")

// PlanTrim computes the new log start offset of each partition of b, without deleting records. It
// fails if p is a future time or any partition is unavailable. The Err of a returned target is nil
// or wraps ErrBeyondLogEnd.
func (cl Client) PlanTrim(ctx context.Context, p Position, b Bounds) ([]Target, error) {
	if p.From == AtTime {
		if err := timetext.CheckDeletion(time.UnixMilli(p.N), time.Now()); err != nil {
			return nil, err
		}
		p.N = max(p.N, 0) // In ListOffsets, negative timestamps select positions such as the log end.
	}

	plan, err := cl.Resolve(ctx, p, b)
	if err != nil {
		return nil, err
	}

	for i, t := range plan {
		if t.Err != nil {
			return nil, t.Err
		}
		plan[i].Err = t.CheckLogEnd()
	}
	return plan, nil
}

// ApplyTrim deletes the records before the Offset of each target, and stores the resulting log
// start offset or the failure in the target. If the plan already contains an error, ApplyTrim
// returns it and deletes nothing.
func (cl Client) ApplyTrim(ctx context.Context, plan []Target) error {
	offsets := kadm.Offsets{}
	for _, t := range plan {
		if t.Err != nil {
			return t.Err
		}
		offsets.AddOffset(t.Topic, t.Partition, t.Offset, -1)
	}

	results, err := cl.DeleteRecords(ctx, offsets)
	for i, t := range plan {
		switch result, ok := results.Lookup(t.Topic, t.Partition); {
		case !ok:
			plan[i].Err = cmp.Or(err, errTrimUnconfirmed)
		case result.Err != nil:
			plan[i].Err = result.Err
		default:
			plan[i].Offset = result.LowWatermark
		}
	}
	return nil
}
