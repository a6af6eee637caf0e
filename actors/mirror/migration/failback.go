package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Failback turns the former source of a promoted mirror into a mirror of the new primary. Topics
// that did not diverge continue from their log end. Committed records cannot be truncated, so the
// other topics are saved, deleted and copied again.
type Failback struct {
	Name    string
	Cutover mirror.Status         // of the promoted mirror
	Primary metadata.MirrorSource // the cluster that was promoted
	Admin   mirror.Admin          // of the former source
	Local   source.Client         // of the former source
	// SaveDir receives the divergent records. If it is empty, divergence is an error.
	SaveDir string
	// Registry is the primary's built-in registry, which receives the schemas that it lacks. If it is
	// nil, those schemas are reported as conflicts.
	Registry *sr.Client
	// ACLs, if set, selects whether a new mirror copies ACLs. Otherwise it does so if the promoted
	// mirror did. If that mirror did not, Run rejects a primary with ACLs, which may be newer.
	ACLs *bool
	Warn func(message string) // see mirror.Definition

	OnProgress ProgressFunc
}

// ErrDiverged reports divergent records that cannot be saved.
var ErrDiverged = errors.New("this cluster has diverged since the cutover: use `troupe mirror failback --save-to DIR`")

// Run performs the failback. Repeat it after an error.
//
// The order of the steps protects the divergent records. The topics are first attached to a paused
// mirror, which makes them read-only, so that no record can arrive between saving a topic and
// deleting it. The schemas are then merged, and each divergent topic is saved before it is deleted.
// The mirror resumes last, and copies the deleted topics again. A repeated run derives its progress
// from both clusters.
func (f Failback) Run(ctx context.Context) (Report, error) {
	primary, err := source.New(f.Primary)
	if err != nil {
		return Report{}, err
	}
	defer primary.Close()

	s, err := f.survey(ctx, primary)
	if err != nil {
		return Report{}, err
	}
	if s.mirror, err = f.fence(ctx, s); err != nil {
		return Report{}, err
	}

	var diverged []Divergence
	for _, p := range s.mirror.Partitions {
		if t, ok := s.topics[p.Topic]; ok && p.Diverged {
			diverged = append(diverged, Divergence{
				Topic: p.Topic, Partition: p.Partition, Shared: t.shared(p.Partition), End: p.End,
			})
		}
	}

	r, err := s.report(ctx, diverged)
	if err == nil { // The deletion of _schemas would leave nothing to merge.
		r.Schemas, err = f.mergeSchemas(ctx, s, r, false)
	}
	if err == nil && len(diverged) > 0 {
		err = f.saveAndDelete(ctx, s, r)
	}
	if err != nil {
		return r, err
	}
	return r, f.Admin.SetPaused(ctx, f.Name, false)
}

func (f Failback) saveAndDelete(ctx context.Context, s survey, r Report) error {
	if f.SaveDir == "" {
		return ErrDiverged
	}
	selector, err := source.NewSelector(s.mirror.Options)
	if err != nil {
		return err
	}

	if err := saveOffsets(r.Offsets, f.SaveDir); err != nil {
		return fmt.Errorf("save the group offsets: %w", err)
	}

	selected := selector.Topics(s.local.layout)
	diverged := r.divergentTopics()
	for _, name := range diverged {
		if !slices.Contains(selected, name) {
			return fmt.Errorf("topic %s would not be copied again: select it with `troupe mirror update %s`",
				name, f.Name)
		}
	}

	advance := f.OnProgress.counter("saved and deleted", len(diverged), "topics")
	return forEach(ctx, diverged, func(ctx context.Context, name string) error {
		if err := s.saveTopic(ctx, s.topics[name], f.SaveDir); err != nil {
			return fmt.Errorf("save the divergent records of %s: %w", name, err)
		}
		if err := deleteTopic(ctx, s.local, s.topics[name]); err != nil {
			return fmt.Errorf("delete topic %s: %w", name, err)
		}
		advance(1)
		return nil
	})
}

// These limits of one Attach call keep its request below the admin API's limit of 64 KiB.
const (
	maxAttachedTopics     = 128
	maxAttachedPartitions = 2000
)

// attachTopics makes the former topics read-only.
func (f Failback) attachTopics(ctx context.Context, s survey) error {
	advance := f.OnProgress.counter("attached", len(s.topics), "topics")
	for names := slices.Sorted(maps.Keys(s.topics)); len(names) > 0; {
		var batch []mirror.Attachment
		partitions := 0
		for _, name := range names[:min(len(names), maxAttachedTopics)] {
			a := f.attachment(s, s.topics[name])
			partitions += len(a.SharedOffsets)
			if partitions > maxAttachedPartitions && len(batch) > 0 {
				break
			}
			batch = append(batch, a)
		}

		if err := f.Admin.Attach(ctx, f.Name, batch...); err != nil {
			return fmt.Errorf("make the topics read-only: %w", err)
		}
		advance(len(batch))
		names = names[len(batch):]
	}
	return nil
}

func (f Failback) attachment(s survey, t formerTopic) mirror.Attachment {
	a := mirror.Attachment{ID: t.SourceID, SourceID: t.ID, CutoverID: f.Cutover.ID} // The roles are reversed.
	for _, p := range s.local.layout.Topics[t.Name].Partitions {
		a.SharedOffsets = append(a.SharedOffsets, t.shared(p.Index))
	}
	return a
}

func isUnfenced(p mirror.PartitionStatus) bool {
	return p.State == mirror.Starting || p.State == mirror.Unavailable
}

// fence attaches the topics to a paused mirror, and returns its status once no partition accepts
// records or transaction markers.
func (f Failback) fence(ctx context.Context, s survey) (mirror.Status, error) {
	if s.mirror.Name == "" {
		options := f.Cutover.Options // Its start time and overrides concern the other cluster.
		options.StartTimeMS = 0
		options.ReplicationFactor = 0
		options.TopicConfigs = nil
		if f.ACLs != nil {
			options.ACLs = *f.ACLs
		}

		err := f.Admin.Create(ctx, f.Name, mirror.Definition{
			Source: &f.Primary, Options: &options, SourceClusterID: f.Cutover.ClusterID, Paused: true,
			ACLsUnspecified: f.ACLs == nil && !options.ACLs, Warn: f.Warn,
		})
		if err != nil {
			return mirror.Status{}, err
		}
	}

	if err := f.attachTopics(ctx, s); err != nil {
		return mirror.Status{}, err
	}

	for deadline := time.After(source.RequestTimeout); ; {
		status, err := f.Admin.Status(ctx, f.Name)
		i := slices.IndexFunc(status.Partitions, isUnfenced)
		if err != nil || i < 0 {
			return status, err
		}

		p := status.Partitions[i]
		cause := "has no leader: see `troupe cluster status`"
		if p.Transactions > 0 {
			cause = "has open transactions: abort them with `troupe txn`"
			err = abortTransactions(ctx, s)
		}
		select {
		case <-deadline:
			return status, errors.Join(fmt.Errorf("%s %s, then repeat the command", p.Key(), cause), err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// abortTransactions fences the producers that have an ongoing transaction in a former topic. It
// only shortens the wait: if a producer commits first, its marker is appended and saved.
func abortTransactions(ctx context.Context, s survey) error {
	admin := kadm.NewClient(s.local.Client.Client)
	listed, err := admin.ListTransactions(ctx, nil, []string{"Ongoing"})
	if len(listed) == 0 {
		return err
	}

	described, err := admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	isFormer := func(topic string) bool { _, ok := s.topics[topic]; return ok }
	for id, t := range described {
		if t.State != "Ongoing" || !slices.ContainsFunc(t.Topics.Topics(), isFormer) {
			continue
		}

		// InitProducerId fences the producer, and the coordinator aborts its ongoing transaction.
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = &id
		req.TransactionTimeoutMillis = t.TimeoutMillis
		resp, failure := req.RequestWith(ctx, s.local)
		if failure == nil {
			failure = kerr.ErrorForCode(resp.ErrorCode)
		}
		if failure != nil {
			err = fmt.Errorf("abort transaction %q: %w", id, failure)
		}
	}
	return err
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

	result := resp.Topics[0]
	err = kerr.ErrorForCode(result.ErrorCode)
	if err != nil && result.ErrorMessage != nil {
		return fmt.Errorf("%w: %s", err, *result.ErrorMessage)
	}
	return err
}
