package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Report describes the effects of a failback.
type Report struct {
	Diverged []Divergence `json:"diverged"` // sorted by topic and partition
	// Offsets are deleted with the divergent topics. Only the offsets of the new primary return.
	Offsets []GroupOffset  `json:"deleted_offsets"`
	Skipped []SkippedTopic `json:"skipped"`
	// Schemas lists the local schemas that the new primary lacked.
	Schemas []registry.Merged `json:"schemas,omitempty"`
}

// Divergence describes a local partition that differs from the new primary.
type Divergence struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Shared    int64  `json:"shared"` // end of the common prefix; -1 if unknown
	End       int64  `json:"end"`    // local log end offset
}

// GroupOffset is a committed offset.
type GroupOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata" table:"-"`
}

// SkippedTopic is a local topic that a failback does not change.
type SkippedTopic struct {
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// formerTopic is a local topic that was a source of the promoted mirror.
type formerTopic struct {
	mirror.TopicStatus
	cutover []mirror.PartitionStatus // by index; excludes partitions that were never mirrored
}

func (t formerTopic) shared(index int32) int64 {
	if int(index) >= len(t.cutover) || t.cutover[index].Diverged {
		return -1
	}
	return t.cutover[index].End
}

// survey is the state of the former source before an attempt to fail back.
type survey struct {
	local   cluster
	primary cluster
	mirror  mirror.Status          // zero unless an earlier attempt created the mirror
	topics  map[string]formerTopic // former topics that still exist on both clusters
	skipped []SkippedTopic
}

// Plan returns the effects that a failback would have now. It changes nothing.
func (f Failback) Plan(ctx context.Context) (Report, error) {
	primary, err := source.New(f.Primary)
	if err != nil {
		return Report{}, err
	}
	defer primary.Close()

	s, err := f.survey(ctx, primary)
	if err != nil {
		return Report{}, err
	}

	fenced := make(map[source.Key]mirror.PartitionStatus)
	for _, p := range s.mirror.Partitions {
		if !isUnfenced(p) {
			fenced[p.Key()] = p
		}
	}

	names := slices.Sorted(maps.Keys(s.topics))
	ends := source.ListOffsets(ctx, s.local, partitionsOf(s.local.layout, names), source.HighWatermark)
	if err := ends.Err(); err != nil {
		return Report{}, err
	}

	var diverged []Divergence
	for _, name := range names {
		t := s.topics[name]
		for _, p := range s.local.layout.Topics[name].Partitions {
			end := ends[p.Key].Offset
			shared := t.shared(p.Index)
			// An open transaction receives a local marker before the partition is fenced.
			differs := end != shared || t.cutover[p.Index].Transactions > 0
			if status, ok := fenced[p.Key]; ok {
				differs = status.Diverged
			}
			if differs {
				diverged = append(diverged, Divergence{Topic: name, Partition: p.Index, Shared: shared, End: end})
			}
		}
	}

	r, err := s.report(ctx, diverged)
	if err == nil {
		r.Schemas, err = f.mergeSchemas(ctx, s, r, true)
	}
	return r, err
}

// survey checks the cutover report against both clusters. It changes nothing.
func (f Failback) survey(ctx context.Context, primary source.Client) (s survey, err error) {
	if !f.Cutover.Complete() {
		return s, errors.New("the cutover report does not describe a completed promotion")
	}

	if s.local, err = openCluster(ctx, f.Local, "former source", f.Cutover.SourceClusterID); err != nil {
		return s, err
	}
	if s.primary, err = openCluster(ctx, primary, "promoted cluster", f.Cutover.ClusterID); err != nil {
		return s, err
	}
	if s.mirror, err = f.existing(ctx); err != nil {
		return s, err
	}

	if err := s.selectTopics(f.Cutover); err != nil {
		return s, err
	}
	if len(s.topics) == 0 && len(f.Cutover.Topics) > 0 && s.mirror.Name == "" {
		return s, errors.New("the cutover report is outdated, because all of its topics were deleted or copied " +
			"again: check which cluster is the primary, then use the latest report or `troupe mirror create`")
	}

	// An earlier failback attached all of these topics, so any of them reveals a used report.
	if names := slices.Sorted(maps.Keys(s.topics)); len(names) > 0 {
		a := f.attachment(s, s.topics[names[0]])
		a.DryRun = true
		if err := f.Admin.Attach(ctx, f.Name, a); err != nil {
			return s, err
		}
	}
	return s, s.comparePrefixes(ctx, f.OnProgress)
}

// existing returns the status of the mirror that an earlier attempt created, or the zero status.
func (f Failback) existing(ctx context.Context) (mirror.Status, error) {
	all, err := f.Admin.List(ctx)
	if err != nil || !slices.ContainsFunc(all, func(s mirror.Summary) bool { return s.Name == f.Name }) {
		return mirror.Status{}, err
	}

	s, err := f.Admin.Status(ctx, f.Name)
	if err == nil && (s.State.CutOver() || s.SourceClusterID != f.Cutover.ClusterID) {
		err = fmt.Errorf("mirror %q already exists: delete it or choose another name", f.Name)
	}
	return s, err
}

// selectTopics sets s.topics and s.skipped.
func (s *survey) selectTopics(cutover mirror.Status) error {
	selector, err := source.NewSelector(cutover.Options)
	if err != nil {
		return err
	}

	s.topics = make(map[string]formerTopic)
	known := make(map[string]bool)
	for _, t := range s.mirror.Topics {
		known[t.Name] = true
	}
	for _, t := range cutover.Topics {
		if found, ok := s.local.layout.Topics[t.Name]; !ok || found.ID != metadata.TopicID(t.SourceID) {
			continue
		}
		known[t.Name] = true
		if s.primary.layout.Topics[t.Name].ID == metadata.TopicID(t.ID) {
			s.topics[t.Name] = formerTopic{TopicStatus: t}
		} else {
			s.skipped = append(s.skipped,
				SkippedTopic{Topic: t.Name, Reason: "deleted, recreated or inaccessible on the promoted cluster"})
		}
	}

	for _, name := range selector.Topics(s.local.layout) {
		if !known[name] {
			s.skipped = append(s.skipped,
				SkippedTopic{Topic: name, Reason: "never mirrored, or recreated on this cluster"})
		}
	}

	for _, p := range cutover.Partitions {
		if t, ok := s.topics[p.Topic]; ok {
			if int(p.Partition) != len(t.cutover) {
				return fmt.Errorf("the cutover report lists %s out of order", p.Key())
			}
			t.cutover = append(t.cutover, p)
			s.topics[p.Topic] = t
		}
	}
	return nil
}

// groupsPerRequest limits the size of an OffsetFetch response.
const groupsPerRequest = 100

// report reads the group offsets of the divergent topics and completes the report. It fails if one
// of these topics is protected, so that the failback deletes none of them.
func (s *survey) report(ctx context.Context, diverged []Divergence) (Report, error) {
	r := Report{Diverged: diverged, Skipped: s.skipped}
	if len(diverged) == 0 {
		return r, nil
	}

	admin := adminclient.New(s.local.Client.Client)
	topics := r.divergentTopics()
	if err := admin.CheckNotProtected(ctx, topics...); err != nil {
		return r, fmt.Errorf("a failback deletes the divergent topics, and their new copies are unprotected "+
			"until you protect them again: %w", err)
	}

	groups, err := admin.ListGroups(ctx)
	if err != nil {
		return r, fmt.Errorf("list the local groups: %w", err)
	}

	maps.DeleteFunc(groups, func(_ string, g kadm.ListedGroup) bool { return g.ProtocolType == "share" })
	for names := range slices.Chunk(groups.Groups(), groupsPerRequest) {
		all := admin.FetchManyOffsets(ctx, names...)
		for _, name := range names {
			g, ok := all[name]
			if !ok {
				g.Err = source.ErrOmitted
			}
			if err := errors.Join(g.Err, g.Fetched.Error()); err != nil {
				return r, fmt.Errorf("read the offsets of group %q: %w", name, err)
			}

			for _, o := range g.Fetched.Sorted() {
				if o.At >= 0 && slices.Contains(topics, o.Topic) {
					r.Offsets = append(r.Offsets, GroupOffset{
						Group: name, Topic: o.Topic, Partition: o.Partition, Offset: o.At, Metadata: o.Metadata,
					})
				}
			}
		}
	}
	return r, nil
}

func (r Report) divergentTopics() (names []string) {
	for _, d := range r.Diverged {
		names = append(names, d.Topic)
	}
	return slices.Compact(names)
}
