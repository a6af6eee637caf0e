package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Limits of PromoteOptions.QuietMS. The minimum lets every partition complete a fetch, and the
// maximum fits in an admin request.
const (
	MinQuietPeriod = 2 * fetchMaxWait
	MaxQuietPeriod = 15 * time.Second
)

// PromoteOptions configures Admin.Promote.
type PromoteOptions struct {
	DryRun bool
	// Force fails over without contacting the source.
	Force bool
	// QuietMS is the time for which the source must receive no writes. It is raised to
	// MinQuietPeriod.
	QuietMS int64
	// AllowActiveGroups permits source consumers, whose later commits are not copied.
	AllowActiveGroups bool
}

// Promote implements Admin.
func (s *Service) Promote(ctx context.Context, name string, o PromoteOptions) (Status, error) {
	if o.QuietMS > MaxQuietPeriod.Milliseconds() {
		return Status{}, invalidf("the quiet period must not exceed %v", MaxQuietPeriod)
	}
	image, m, err := s.find(name)
	switch {
	case err != nil:
		return Status{}, err
	case !o.Force && m.State == metadata.MirrorPaused:
		return Status{}, invalidf("mirror %q is paused: resume it, or fail over", name)
	case !o.Force && m.State == metadata.MirrorRunning:
		return s.promotePlanned(ctx, m, o)
	case o.DryRun:
		return s.collectStatus(ctx, image, m), nil
	}
	return s.failOver(ctx, image, m)
}

// failOver promotes a mirror and reports its preceding lag, which delimits the possible loss.
func (s *Service) failOver(ctx context.Context, image *metadata.Image, m *metadata.Mirror) (Status, error) {
	before := make(map[source.Key]PartitionStatus)
	for _, p := range s.collectStatus(ctx, image, m).Partitions {
		before[p.Key()] = p
	}
	status, err := s.cutOver(ctx, m)
	for i := range status.Partitions {
		p := &status.Partitions[i]
		p.LagSeconds = before[p.Key()].LagSeconds
		status.LagSeconds = max(status.LagSeconds, p.LagSeconds)
		if p.Lag == 0 && before[p.Key()].Lag < 0 {
			p.Lag = -1
			status.LagUnknown++
		}
	}
	return status, err
}

func (s *Service) promotePlanned(ctx context.Context, m *metadata.Mirror, o PromoteOptions) (Status, error) {
	final, err := s.newSyncer(m)
	if err != nil {
		return Status{}, err
	}
	defer final.client.Close()
	final.dryRun = o.DryRun
	final.report("source", final.prepareCutover(ctx, o))
	if o.DryRun || len(final.status.Problems) > 0 {
		status := s.collectStatus(ctx, s.node.Image(), m)
		status.Blockers = final.status.Problems
		return status, nil
	}
	status, err := s.cutOver(ctx, m)
	if err != nil {
		return status, err
	}
	// The mirror cannot fence the source, so report the writes that raced with the cutover.
	ends := final.sourceOffsets(ctx, source.HighWatermark)
	final.report("check the source after the cutover", ends.Err())
	status.Sync, status.Lag, status.LagUnknown = final.status, 0, 0
	status.Sync.At = s.node.Now().UnixMilli()
	for i := range status.Partitions {
		p := &status.Partitions[i]
		p.SourceEnd = max(p.SourceEnd, ends[p.Key()].Offset)
		p.Lag = max(0, p.SourceEnd-p.End)
		status.Lag += p.Lag
	}
	return status, nil
}

func (s *syncer) sourceOffsets(ctx context.Context, bound source.Bound) source.Offsets {
	var partitions []source.Partition
	for _, name := range slices.Sorted(maps.Keys(s.topics)) {
		partitions = append(partitions, s.layout.Topics[name].Partitions...)
	}
	return s.client.ListOffsets(ctx, partitions, bound)
}

// prepareCutover performs the final synchronization, and reports each reason why a promotion could
// lose data.
func (s *syncer) prepareCutover(ctx context.Context, o PromoteOptions) error {
	started := s.node.Now()
	if err := s.syncTopics(ctx); err != nil {
		return err
	}
	before := s.sourceOffsets(ctx, source.HighWatermark)
	if err := before.Err(); err != nil {
		return err
	}
	if !s.sleep(ctx, max(time.Duration(o.QuietMS)*time.Millisecond, MinQuietPeriod)) {
		return ctx.Err()
	}
	if len(s.status.Problems) == 0 { // Writes to a new topic or partition also violate the quiet period.
		if err := s.syncTopics(ctx); err != nil {
			return err
		}
	}
	partitions := s.collectStatus(ctx, s.node.Image(), s.mirror).Partitions
	if len(partitions) == 0 {
		return errors.New("no topic is mirrored")
	}
	elapsed := s.node.Now().Sub(started)
	if !s.dryRun { // Advance the metadata index, so that these offsets supersede those of any pass in progress.
		if err := s.options.Metadata.Commit(ctx, metadata.BarrierCommand()); err != nil {
			return err
		}
	}
	s.syncOffsets(ctx, true)
	after := s.sourceOffsets(ctx, source.HighWatermark)
	if err := after.Err(); err != nil {
		return err
	}
	for _, p := range partitions {
		s.report(p.Key().String(), checkDrained(p, before, after, elapsed))
	}
	if !o.AllowActiveGroups {
		for _, id := range s.activeGroups {
			s.report(groupSubject(id), errors.New("has members on the source: stop them, or use --allow-active-groups"))
		}
	}
	return nil
}

// checkDrained returns an error unless p is a complete copy of an idle source. before and after are
// the source's high watermarks around the quiet period, and p must have fetched within elapsed.
func checkDrained(p PartitionStatus, before, after source.Offsets, elapsed time.Duration) error {
	end, known := after[p.Key()]
	switch {
	case p.Error != "":
		return errors.New(p.Error)
	case !known || p.State != Copying:
		return errors.New("the partition is not being copied yet")
	case end.Offset != before[p.Key()].Offset:
		return errors.New("the source is still receiving writes: stop its producers")
	case end.Offset != p.End:
		return fmt.Errorf("the mirror ends at offset %d and the source at %d", p.End, end.Offset)
	case p.Verifying:
		return errors.New("the copy may have missed tombstones and is being compared with the source: retry later")
	case p.Transactions > 0:
		return fmt.Errorf("%d transactions are open: wait for them to end, or abort them on the source", p.Transactions)
	case p.LagSeconds > elapsed.Seconds():
		return errors.New("no fetch completed during the quiet period: retry, or increase --quiet-period")
	}
	return nil
}

// cutOver commits the decision to promote and waits for the result.
func (s *Service) cutOver(ctx context.Context, m *metadata.Mirror) (Status, error) {
	if err := s.alter(ctx, m, metadata.AlterMirror{State: metadata.MirrorPromoting}); err != nil {
		return Status{}, err
	}
	for ok := true; ok; ok = s.sleep(ctx, minBackoff) {
		image := s.node.Image()
		current, err := image.FindMirror(m.Name)
		if err != nil {
			return Status{}, err
		}
		if current.State == metadata.MirrorPromoted {
			if status := s.collectStatus(ctx, image, current); status.Complete() {
				return status, nil
			}
		}
	}
	return Status{}, fmt.Errorf("the promotion continues in the background and needs a leader for every partition: "+
		"see `troupe mirror status %s`, or repeat the command", m.Name)
}

// completePromotion makes all topics writable in one metadata change, if every partition has ended
// its import.
func (r *run) completePromotion(ctx context.Context) {
	if r.collectStatus(ctx, r.node.Image(), r.mirror).Complete() {
		ctx, cancel := r.node.Timeout(ctx, source.RequestTimeout)
		defer cancel()
		// Success ends this run, and the next pass retries after a failure.
		_ = r.alter(ctx, r.mirror, metadata.AlterMirror{State: metadata.MirrorPromoted})
	}
}
