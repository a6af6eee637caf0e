package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	maxProblems       = 100
	verifyConcurrency = 2 // Each worker holds one segment in memory.
)

// VerifyRequest selects the data to verify.
type VerifyRequest struct {
	Selector
	ResumeFrom string // omit topics whose names sort before this name
	DryRun     bool
}

// Verify downloads every object of a restore point and checks its checksums and offset range. It reports missing and
// corrupt objects in Report.Problems, and returns an error if it cannot complete the check.
func (r Repository) Verify(ctx context.Context, rt actors.Runtime, req VerifyRequest, t *Tracker) (Report, error) {
	t.startPhase("finding the restore point", 0)
	p, err := r.Find(ctx, req.Selector)
	if err != nil {
		return Report{}, err
	}
	report := Report{Point: p.PointInfo}
	v := &verifier{Repository: r, progress: t}
	for _, topic := range p.Topics {
		if req.Topic != "" && topic.Name != req.Topic || topic.Name < req.ResumeFrom {
			continue
		}
		report.Topics = append(report.Topics,
			TopicReport{topic.Name, ActionVerify, len(topic.Partitions), topic.Bytes()})
		if req.DryRun {
			continue
		}
		t.startPhase("verifying "+topic.Name, len(topic.Partitions))
		if err = forEach(ctx, rt, verifyConcurrency, topic.Partitions, v.verifyLog); err != nil {
			err = fmt.Errorf("%w; resume with --point %s --resume-from %s", err, p.ID, topic.Name)
			break
		}
	}
	report.Problems = slices.Sorted(slices.Values(v.problems))
	return report, err
}

type verifier struct {
	Repository
	progress *Tracker

	mu       sync.Mutex
	problems []string
}

func (v *verifier) verifyLog(ctx context.Context, log Partition) error {
	check := func(s remotelog.Ref) error {
		_, err := v.ReadSegment(ctx, s, 0)
		v.progress.add(0, s.Bytes)
		return v.record(err)
	}
	if err := v.record(v.forEachSegment(ctx, log.Tiered, log.Start, check)); err != nil {
		return err
	}
	defer v.progress.add(1, 0)
	return v.record(v.forEachSegment(ctx, log.Segments, log.copyStart(), check))
}

// record adds a missing or corrupt object to the problems. It returns any other error.
func (v *verifier) record(err error) error {
	if !IsDataLoss(err) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.problems) == maxProblems {
		return fmt.Errorf("verification stopped after %d problems", maxProblems)
	}
	v.problems = append(v.problems, err.Error())
	return nil
}

// IsDataLoss reports whether err is about a missing or corrupt object, which a retry cannot repair.
func IsDataLoss(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, remotelog.ErrCorrupt)
}
