package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Failback turns the former source of a promoted mirror into a mirror of the new primary. Topics that did not diverge
// continue from their log end. Committed records cannot be truncated, so the other topics are saved, deleted and copied
// again.
type Failback struct {
	Name    string
	Cutover mirror.Status         // of the promoted mirror
	Primary metadata.MirrorSource // the cluster that was promoted
	Admin   mirror.Admin          // of the former source
	Local   source.Client         // of the former source
	// SaveDir receives the divergent records. If it is empty, divergence is an error.
	SaveDir string
}

// Divergence describes a local partition that differs from the new primary.
type Divergence struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Shared    int64  `json:"shared"` // end of the common prefix; -1 if unknown
	End       int64  `json:"end"`    // local log end offset
}

// ErrDiverged reports divergent records that cannot be saved.
var ErrDiverged = errors.New("this cluster has diverged since the cutover: use `troupe mirror failback --save-to DIR`")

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

// open returns the former topics that still exist. An earlier attempt may have deleted the others.
func (f Failback) open(ctx context.Context) (cluster, map[string]formerTopic, error) {
	if !f.Cutover.Complete() {
		return cluster{}, nil, errors.New("the cutover report does not describe a completed promotion")
	}
	local, err := openCluster(ctx, f.Local, "former source", f.Cutover.SourceClusterID)
	topics := make(map[string]formerTopic)
	for _, t := range f.Cutover.Topics {
		if found, ok := local.layout.Topics[t.Name]; ok && found.ID == metadata.TopicID(t.SourceID) {
			topics[t.Name] = formerTopic{TopicStatus: t}
		}
	}
	for _, p := range f.Cutover.Partitions {
		if t, ok := topics[p.Topic]; ok {
			if int(p.Partition) != len(t.cutover) {
				return local, nil, fmt.Errorf("the cutover report lists %s out of order", p.Key())
			}
			t.cutover = append(t.cutover, p)
			topics[p.Topic] = t
		}
	}
	return local, topics, err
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

// Plan returns the partitions that have diverged so far. It changes nothing.
func (f Failback) Plan(ctx context.Context) (all []Divergence, _ error) {
	local, topics, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	status, err := f.existing(ctx)
	if err != nil {
		return nil, err
	}
	all = divergences(status, topics)
	for _, attached := range status.Topics {
		delete(topics, attached.Name)
	}
	for _, listed := range f.Cutover.Topics {
		t, ok := topics[listed.Name]
		if !ok {
			continue
		}
		partitions := local.layout.Topics[t.Name].Partitions
		ends := source.ListOffsets(ctx, local, partitions, source.HighWatermark)
		if err := ends.Err(); err != nil {
			return nil, err
		}
		for _, p := range partitions {
			if end := ends[p.Key].Offset; end != t.shared(p.Index) {
				all = append(all, Divergence{t.Name, p.Index, t.shared(p.Index), end})
			}
		}
	}
	return all, nil
}

// divergences returns the attached partitions that cannot continue.
func divergences(s mirror.Status, topics map[string]formerTopic) (all []Divergence) {
	for _, p := range s.Partitions {
		if t, ok := topics[p.Topic]; ok && p.Diverged {
			all = append(all, Divergence{p.Topic, p.Partition, t.shared(p.Partition), p.End})
		}
	}
	return all
}

// Run performs the failback and returns the partitions that had diverged. Repeat it after an error.
func (f Failback) Run(ctx context.Context) ([]Divergence, error) {
	local, topics, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	status, err := f.fence(ctx, local, topics)
	if err != nil {
		return nil, err
	}
	diverged := divergences(status, topics)
	if len(diverged) > 0 && f.SaveDir == "" {
		return diverged, ErrDiverged
	}
	selector, err := source.NewSelector(status.Options)
	if err != nil {
		return diverged, err
	}
	selected := selector.Topics(local.layout)
	for i, d := range diverged {
		if i > 0 && d.Topic == diverged[i-1].Topic {
			continue
		}
		if !slices.Contains(selected, d.Topic) {
			return diverged, fmt.Errorf("topic %s would not be copied again: select it with `troupe mirror update %s`",
				d.Topic, f.Name)
		}
		if err := saveTopic(ctx, local, topics[d.Topic], status, f.SaveDir); err != nil {
			return diverged, fmt.Errorf("save the divergent records of %s: %w", d.Topic, err)
		}
		if err := deleteTopic(ctx, local, topics[d.Topic]); err != nil {
			return diverged, fmt.Errorf("delete topic %s: %w", d.Topic, err)
		}
	}
	return diverged, f.Admin.SetPaused(ctx, f.Name, false)
}

// fence attaches the topics to a paused mirror, and returns its status once no partition accepts writes.
func (f Failback) fence(ctx context.Context, local cluster, topics map[string]formerTopic) (mirror.Status, error) {
	s, err := f.existing(ctx)
	if err == nil && s.Name == "" {
		err = f.Admin.Create(ctx, f.Name, mirror.Definition{
			Source: &f.Primary, Options: &f.Cutover.Options, SourceClusterID: f.Cutover.ClusterID, Paused: true,
		})
	}
	if err != nil {
		return s, err
	}
	for _, t := range topics {
		a := mirror.Attachment{ID: t.SourceID, SourceID: t.ID} // The roles are reversed.
		for _, p := range local.layout.Topics[t.Name].Partitions {
			a.Shared = append(a.Shared, t.shared(p.Index))
		}
		if err := f.Admin.Attach(ctx, f.Name, a); err != nil {
			return s, fmt.Errorf("make topic %s read-only: %w", t.Name, err)
		}
	}
	unfenced := func(p mirror.PartitionStatus) bool {
		return p.State == mirror.Starting || p.State == mirror.Unavailable
	}
	for deadline := time.After(source.RequestTimeout); ; {
		if s, err = f.Admin.Status(ctx, f.Name); err != nil || !slices.ContainsFunc(s.Partitions, unfenced) {
			return s, err
		}
		select {
		case <-deadline:
			return s, errors.New("some partitions have no leader: see `troupe cluster status`, then repeat the command")
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// deleteTopic deletes by ID, so that a retry cannot delete the new copy.
func deleteTopic(ctx context.Context, local cluster, t formerTopic) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: t.SourceID}}
	resp, err := req.RequestWith(ctx, local)
	switch {
	case err != nil:
		return err
	case len(resp.Topics) != 1:
		return source.ErrOmitted
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}
