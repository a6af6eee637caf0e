package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const maxProblems = 100

// VerifyRequest selects the data to verify.
type VerifyRequest struct {
	Selector
	ResumeFrom string // omit topics whose names sort before this name
	DryRun     bool
	// Lineage contains the owner IDs to search if the selector has no cluster or point. A Service sets it.
	Lineage []string
}

// Verify applies the checks of a restore that do not depend on the target cluster, and also reads
// the tiered objects. It reports missing topics and invalid content in Report.Problems, and returns
// an error if it cannot complete the check. Unless req.FromSource is set, the next backup replaces
// the backup segments that failed.
func (r Repository) Verify(ctx context.Context, req VerifyRequest, t *Tracker) (Report, error) {
	t.startPhase("finding the restore point", 0)
	lineage := req.Lineage
	if req.ClusterID != "" || req.Point != "" || len(lineage) == 0 {
		lineage = []string{req.ClusterID}
	}
	p, err := r.findOwn(ctx, req.Selector, lineage)
	if err != nil {
		return Report{}, err
	}

	report := Report{Point: p.PointInfo}
	v := &verifier{Repository: r, VerifyRequest: req, point: p, progress: t, budget: r.newDownloadBudget()}
	v.warnings = r.selectionWarnings(ctx, req.Selector, p)
	if req.ResumeFrom != "" {
		if p.Topic(req.ResumeFrom) == nil || !v.selects(req.ResumeFrom) {
			return report, fmt.Errorf("cannot resume from %q: it is not a selected topic of point %s",
				req.ResumeFrom, p.ID)
		}
		v.warnf("partial verification: topics that sort before %q are not checked", req.ResumeFrom)
	}

	for _, o := range p.Omitted {
		if v.selects(o.Name) {
			report.Omitted = append(report.Omitted, o.Omission)
		}
	}

	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t Topic) bool {
		return !v.selects(t.Name) || t.Name < req.ResumeFrom
	})
	for _, topic := range topics {
		report.Topics = append(report.Topics, TopicReport{
			Name: topic.Name, Action: ActionVerify, Partitions: len(topic.Partitions), Bytes: topic.Bytes(),
		})
	}

	if !req.DryRun {
		v.verifyMetadata(topics)
		err = v.verifyLogs(ctx, topics)
	}

	report.Problems = slices.Sorted(slices.Values(v.problems))
	report.Warnings = slices.Sorted(slices.Values(v.warnings))
	return report, err
}

type verifier struct {
	Repository
	VerifyRequest
	point    *Point
	progress *Tracker
	budget   downloadBudget

	mu       sync.Mutex
	problems []string
	warnings []string
}

// selects includes the coordinator topics, which the restore of any topic reads.
func (v *verifier) selects(topic string) bool {
	return v.Topic == "" || topic == v.Topic || isCoordinatorTopic(topic, true)
}

func (v *verifier) verifyMetadata(topics []Topic) {
	for _, o := range v.point.Omitted {
		if v.selects(o.Name) {
			v.problems = append(v.problems, fmt.Sprintf("the point lacks %s: %s", describeOmitted(o), o.Reason))
		}
	}

	for _, t := range topics {
		n := NewTopic{
			Name: t.Name, Partitions: len(t.Partitions), ReplicationFactor: t.ReplicationFactor,
			Configs: make(map[string]string),
		}
		maps.Copy(n.Configs, t.Inherited)
		maps.Copy(n.Configs, t.Configs)
		if err := n.checkRestorable(); err != nil && !t.Internal {
			v.problems = append(v.problems, fmt.Sprintf("topic %q cannot be restored: %v", t.Name, err))
		}
	}

	if err := v.point.check(); err != nil && v.Topic == "" {
		v.problems = append(v.problems, err.Error())
	}
}

// verifyLogs proceeds in topic order, so that it can be resumed. Topics with few partitions are
// verified concurrently.
func (v *verifier) verifyLogs(ctx context.Context, topics []Topic) error {
	type job struct {
		topic *Topic
		index int
	}
	var jobs []job
	for i, t := range topics {
		for index := range t.Partitions {
			jobs = append(jobs, job{topic: &topics[i], index: index})
		}
		if len(jobs) < maxConcurrency && i < len(topics)-1 {
			continue
		}

		first := jobs[0].topic.Name
		v.progress.startPhase("verifying from topic "+first, len(jobs))
		if err := forEach(ctx, v.runtime, maxConcurrency, jobs, func(ctx context.Context, j job) error {
			defer v.progress.add(1, 0)
			return v.verifyLog(ctx, j.topic, j.index)
		}); err != nil {
			return fmt.Errorf("%w; resume with --point %s --resume-from %s", err, v.point.ID, first)
		}
		jobs = nil
	}
	return nil
}

func (v *verifier) verifyLog(ctx context.Context, t *Topic, i int) error {
	log := t.Partitions[i]
	if _, _, err := remotelog.DecodeManifest(log.Tiered.AppendTo(nil)); err != nil { // as in the adoption
		return v.record(fmt.Errorf("tiered segments of %s-%d: %w", t.Name, i, err))
	}

	lost, err := v.verifyManifest(ctx, log.Tiered, log.Start)
	if lost {
		v.warnf("%s-%d: recover the tiered objects; they have no second copy, and new points also need them", t.Name, i)
	}
	if err != nil {
		return err
	}

	lost, err = v.verifyManifest(ctx, log.Segments, log.copyStart())
	switch {
	case !lost && err == nil && t.Internal:
		return v.record(v.verifyOffsets(ctx, t.Name, log))
	case !lost || v.FromSource:
		return err
	}

	if err := v.requestRepair(ctx, v.point.PointInfo, partitionDir(v.point.ClusterID, t.ID, i)); err != nil {
		v.warnf("%s-%d: failed to request a new upload: %v; run `troupe backup create --full`", t.Name, i, err)
	} else {
		v.warnf("%s-%d: the next backup uploads this partition again; run `troupe backup create`", t.Name, i)
	}
	return err
}

// verifyOffsets replays a coordinator log as a restore does.
func (v *verifier) verifyOffsets(ctx context.Context, topic string, log Partition) error {
	// The size of the log approximates the memory of its state.
	return v.budget.run(ctx, remotelog.Ref{Bytes: log.Segments.Bytes()}, func() error {
		if topic == metadata.ShareGroupState {
			return v.replay(ctx, log, sharestate.New(sharestate.Config{}))
		}

		x := newTopicIndex()
		for i, t := range v.point.Topics {
			if v.selects(t.Name) {
				x.add(&topicRestore{source: &v.point.Topics[i], NewTopic: NewTopic{Partitions: len(t.Partitions)}})
			}
		}
		_, err := v.loadGroups(ctx, log, x)
		return err
	})
}

// verifyManifest checks the objects from offset from, and reports whether any is missing or
// corrupt.
func (v *verifier) verifyManifest(ctx context.Context, m remotelog.Manifest, from int64) (bool, error) {
	var lost atomic.Bool
	record := func(err error) error {
		if IsDataLoss(err) {
			lost.Store(true)
		}
		return v.record(err)
	}

	err := record(v.forEachWindow(ctx, m, from, func(window remotelog.Manifest) error {
		return forEach(ctx, v.runtime, maxConcurrency, window, func(ctx context.Context, s remotelog.Ref) error {
			return v.budget.run(ctx, s, func() error {
				_, err := v.ReadSegment(ctx, s, from)
				v.progress.add(0, s.Bytes)
				return record(err)
			})
		})
	}))
	return lost.Load(), err
}

func (v *verifier) warnf(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

// record adds a missing or corrupt object to the problems. It returns any other error.
func (v *verifier) record(err error) error {
	if !IsDataLoss(err) {
		return err
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.problems) >= maxProblems {
		return fmt.Errorf("verification stopped after %d problems: "+
			"run `troupe backup create --full` to replace all backup objects", maxProblems)
	}
	v.problems = append(v.problems, err.Error())
	return nil
}

// IsDataLoss reports whether err is about a missing or corrupt object, which a retry cannot repair.
func IsDataLoss(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, remotelog.ErrCorrupt)
}
