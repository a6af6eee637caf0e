package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// prepareCutover performs the final synchronization, and returns all differences that remain.
func (s *syncer) prepareCutover(ctx context.Context, o PromoteOptions) diff.List {
	differences, err := s.compareIdleSource(ctx, o)
	s.report("source", err)
	var problems diff.List
	for _, text := range s.status.Problems {
		subject, detail := splitProblem(text)
		problems.Addf(diff.Incomplete, true, subject, "%s", detail)
	}
	return append(problems, differences...).Resolve(o.Accept)
}

// quietPeriod is the state of the source before a quiet period.
type quietPeriod struct {
	started time.Time
	ends    source.Offsets
	groups  diff.Groups
}

func (s *syncer) awaitQuietPeriod(ctx context.Context, period time.Duration) (q quietPeriod, err error) {
	q.started = s.node.Now()
	if err := s.syncTopics(ctx); err != nil {
		return q, err
	}
	q.ends = s.sourceEnds(ctx)
	if err := q.ends.Err(); err != nil {
		return q, err
	}
	if q.groups, err = s.reader().Groups(ctx, true); err != nil {
		return q, fmt.Errorf("list the groups: %w", err)
	}
	if !s.sleep(ctx, period) {
		return q, ctx.Err()
	}
	if len(s.status.Problems) == 0 { // Writes to a new topic or partition also violate the quiet period.
		err = s.syncTopics(ctx)
	}
	return q, err
}

// compareIdleSource reports an incomplete copy as problems of the pass, and returns the other
// differences.
func (s *syncer) compareIdleSource(ctx context.Context, o PromoteOptions) (diff.List, error) {
	quiet, err := s.awaitQuietPeriod(ctx, max(time.Duration(o.QuietMS)*time.Millisecond, MinQuietPeriod))
	if err != nil {
		return nil, err
	}
	status := s.collectStatus(ctx, s.node.Image(), s.mirror).Filter(s.includes)
	if len(status.Partitions) == 0 && (o.Topics != "" || len(s.mirror.CutOverTopics) == 0) {
		return nil, errors.New("no topic is mirrored, or none matches --topics")
	}
	elapsed := s.node.Now().Sub(quiet.started)
	from, to, err := s.takeSnapshots(ctx, status.Partitions)
	if err != nil {
		return nil, err
	}
	from.Groups.MarkCommitting(quiet.groups)
	for _, p := range status.Partitions {
		s.report(p.Key().String(), checkDrained(p, quiet.ends, from.Logs, elapsed))
	}
	shares := s.sharePartitions(from.Groups)
	s.readShareOffsets(ctx, shares, to.Groups)
	differences := diff.Compare(s.scope(o), from, to)
	if !o.DryRun && len(s.status.Problems) == 0 && len(differences.Resolve(o.Accept).Blocking()) == 0 {
		s.copyShareOffsets(ctx, shares, from, to)
	}
	return differences, nil
}

// takeSnapshots reads the source, copies its group offsets, and then reads this cluster. It reads
// the source's logs last, so that they reveal any write during these steps.
func (s *syncer) takeSnapshots(ctx context.Context, partitions []PartitionStatus) (from, to diff.Snapshot, err error) {
	if !s.dryRun { // Advance the metadata index, so that these offsets supersede those of any pass in progress.
		if err := s.options.Metadata.Commit(ctx, metadata.BarrierCommand()); err != nil {
			return from, to, err
		}
	}
	reader, version := s.reader(), s.node.Image().Index
	reader.Stable = true
	if from = reader.Source(ctx); s.hasACLs {
		s.copyOffsets(ctx, from.Groups, partitions, version)
	}
	if to.Groups, err = s.localGroups(ctx); err != nil {
		return from, to, fmt.Errorf("read the group offsets of this cluster: %w", err)
	}
	to.ACLs, to.Logs = s.enforcedACLs(), make(map[source.Key]diff.Log)
	for _, p := range partitions {
		to.Logs[p.Key()] = diff.Log{Start: p.Start, End: p.End}
	}
	from.Logs, err = reader.Logs(ctx)
	return from, to, err
}

func (s *syncer) scope(o PromoteOptions) diff.Scope {
	scope := diff.Scope{
		Topics: make(map[string]diff.Phase), Migrated: make(map[string]bool), Selector: s.selector,
		Partial: o.Topics != "", Principal: source.Principal(s.mirror.Source),
	}
	for name := range s.topics {
		scope.Topics[name] = diff.Cutover
	}
	for name, t := range s.node.Image().Topics {
		scope.Migrated[name] = !t.Mirror.Active()
	}
	for _, name := range s.mirror.CutOverTopics {
		scope.Migrated[name] = true
	}
	return scope
}

// localGroups returns this cluster's committed offsets for the topics of the pass.
func (s *syncer) localGroups(ctx context.Context) (diff.Groups, error) {
	groups, t := make(diff.Groups), s.node.Image().Topics[metadata.ConsumerOffsets]
	if t == nil || !s.selector.HasGroups() {
		return groups, nil
	}
	listed := make([][]listedGroup, len(t.Partitions))
	results := s.runCommands(ctx, len(listed), func(i int) (err error) {
		listed[i], err = s.listGroups(ctx, t.Partitions[i], s.mirror)
		return err
	})
	for _, g := range slices.Concat(listed...) {
		local := diff.Group{Offsets: make(map[source.Key]diff.Offset)}
		for _, o := range g.Offsets {
			if t := s.topics[o.Topic]; t != nil && (o.TopicID == t.ID || o.TopicID == metadata.TopicID{}) {
				k := source.Key{Topic: o.Topic, Index: o.Partition}
				local.Offsets[k] = diff.Offset{At: o.Offset, Copied: !o.Moved}
			}
		}
		groups[string(g.ID)] = local
	}
	for _, err := range results {
		if err != nil {
			return nil, err
		}
	}
	return groups, nil
}

func (s *syncer) sourceEnds(ctx context.Context) source.Offsets {
	var partitions []source.Partition
	for _, name := range s.reader().Topics {
		partitions = append(partitions, s.layout.Topics[name].Partitions...)
	}
	return s.client.ListOffsets(ctx, partitions, source.HighWatermark)
}

// checkDrained returns an error unless p is a complete copy of an idle source. before and after
// describe the source around the quiet period, and p must have fetched within elapsed.
func checkDrained(
	p PartitionStatus, before source.Offsets, after map[source.Key]diff.Log, elapsed time.Duration,
) error {
	log, known := after[p.Key()]
	switch {
	case p.Error != "":
		return errors.New(p.Error)
	case !known || p.State != Copying:
		return errors.New("the partition is not being copied yet")
	case log.End != before[p.Key()].Offset:
		return errors.New("the source is still receiving writes: stop its producers")
	case log.End != p.End:
		return fmt.Errorf("the mirror ends at offset %d and the source at %d", p.End, log.End)
	case p.Verifying:
		return errors.New("the copy may have missed tombstones and is being compared with the source: retry later")
	case p.Transactions > 0:
		return fmt.Errorf("%d transactions are open: wait for them to end, or abort them on the source", p.Transactions)
	case p.LagSeconds > elapsed.Seconds():
		return errors.New("no fetch completed during the quiet period: retry, or increase --quiet-period")
	}
	return nil
}
