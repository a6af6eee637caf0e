package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Admin manages the mirrors of a cluster. Each context must have a deadline.
type Admin interface {
	// List returns all mirrors, sorted by name.
	List(ctx context.Context) ([]Summary, error)
	Status(ctx context.Context, name string) (Status, error)
	// Create connects to the source and stores a new mirror.
	Create(ctx context.Context, name string, d Definition) error
	// Update replaces the source settings or options that are set in d.
	Update(ctx context.Context, name string, d Definition) error
	// SetPaused pauses or resumes the mirror. This node copies no record that is written after a pause returns.
	// Other nodes stop when they apply the change.
	SetPaused(ctx context.Context, name string, paused bool) error
	// Attach makes existing topics a read-only part of the mirror. After an error, some of them may
	// be attached. It is idempotent.
	Attach(ctx context.Context, name string, all ...Attachment) error
	// Recopy deletes the local records of a partition and copies it again.
	Recopy(ctx context.Context, name, topic string, partition int32) error
	// Promote makes the selected topics writable, unless the result has Blockers. It is idempotent.
	Promote(ctx context.Context, name string, o PromoteOptions) (Status, error)
	// Delete removes a mirror that has no read-only topics.
	Delete(ctx context.Context, name string) error
}

// Definition contains the settings of a mirror.
type Definition struct {
	Source  *metadata.MirrorSource
	Options *metadata.MirrorOptions
	// SourceClusterID, if set, is the cluster ID that the source must have. It and Paused apply
	// only to Create.
	SourceClusterID string
	Paused          bool
	// ACLsUnspecified means that the operator did not choose Options.ACLs. Create then rejects a
	// source with ACLs, and Update retains the current choice.
	ACLsUnspecified bool
	// Warn, if set, receives the warnings of a successful Create before it returns.
	Warn func(message string)
}

// Attachment identifies a local topic whose partitions equal those of the source up to
// SharedOffsets.
type Attachment = adminapi.MirrorAttachment

const (
	// maxClockSkew allows for a start time that comes from the client's clock.
	maxClockSkew = time.Minute
	// recopyTermGap allows for elections in a partition until its replicas are deleted.
	recopyTermGap = 1024
)

var _ Admin = (*Service)(nil)

func invalidf(format string, args ...any) error {
	return protocol.Errorf(kerr.InvalidRequest, format, args...)
}

// find returns the latest version of a mirror.
func (s *Service) find(name string) (*metadata.Image, *metadata.Mirror, error) {
	if err := s.options.Metadata.Sync(); err != nil {
		return nil, nil, err
	}

	image := s.node.Image()
	m, err := image.FindMirror(name)
	if err != nil {
		return nil, nil, err
	}
	return image, m, nil
}

func (s *Service) alter(ctx context.Context, m *metadata.Mirror, c metadata.AlterMirror) error {
	c.Name = m.Name
	c.ID = m.ID
	c.Recopies = m.Recopies
	return s.options.Metadata.Commit(ctx, metadata.Command{AlterMirror: &c})
}

// List implements Admin. It works without a metadata leader.
func (s *Service) List(ctx context.Context) ([]Summary, error) {
	image := s.node.Image()
	all := []Summary{}
	for _, name := range slices.Sorted(maps.Keys(image.Mirrors)) {
		all = append(all, s.collectStatus(ctx, image, image.Mirrors[name]).Summary)
	}
	return all, nil
}

// Status implements Admin.
func (s *Service) Status(ctx context.Context, name string) (Status, error) {
	image, m, err := s.find(name)
	if err != nil {
		return Status{}, err
	}
	return s.collectStatus(ctx, image, m), nil
}

// Create implements Admin.
func (s *Service) Create(ctx context.Context, name string, d Definition) error {
	if d.Source == nil || d.Options == nil {
		return invalidf("a mirror requires a source and options")
	}
	if err := cmp.Or(checkOptions(*d.Options), s.checkOverrides(name, *d.Options), checkCA(d.Source)); err != nil {
		return err
	}

	layout, err := s.probe(ctx, *d.Source, d.SourceClusterID)
	if err != nil {
		return err
	}

	var warning string
	if d.ACLsUnspecified {
		if warning, err = s.checkSourceHasNoACLs(ctx, *d.Source); err != nil {
			return err
		}
	}

	m := &metadata.Mirror{
		Name: name, Created: s.node.Now().UnixMilli(), State: pausedState(d.Paused),
		SourceClusterID: layout.ClusterID, Source: *d.Source, Options: *d.Options,
	}
	if err := s.alter(ctx, m, metadata.AlterMirror{Create: m}); err != nil {
		return err
	}

	if warning != "" && d.Warn != nil {
		d.Warn(warning)
	}
	return nil
}

// checkSourceHasNoACLs returns an error if a copy without the source's ACLs could expose records.
// It returns a warning instead if the source has no API for ACLs.
func (s *Service) checkSourceHasNoACLs(ctx context.Context, from metadata.MirrorSource) (warning string, err error) {
	client, err := s.dial(source.DialOptions{Source: from})
	if err != nil {
		return "", invalidf("%v", err)
	}
	defer client.Close()

	const choice = "specify --acls to copy them, or --acls=false if only this cluster's ACLs should protect the records"
	switch acls, err := client.ACLs(ctx); {
	case errors.Is(err, source.ErrNoACLAPI):
		return "the source does not support DescribeAcls, so only this cluster's ACLs protect the records", nil
	case err != nil:
		// In particular, only a source with an authorizer denies the request.
		return "", invalidf("the source may have ACLs (%s): %s", describe(err), choice)
	case len(acls) > 0:
		return "", invalidf("the source has ACLs: %s", choice)
	}
	return "", nil
}

// checkCA checks new connection settings. Dialing does not, so that stored mirrors keep running.
func checkCA(from *metadata.MirrorSource) error {
	if err := certs.CheckNoCRL([]byte(from.CA)); err != nil {
		return invalidf("the source CA: %v", err)
	}
	return nil
}

func checkOptions(o metadata.MirrorOptions) error {
	_, err := source.NewSelector(o)
	switch interval := o.SyncIntervalMS; {
	case err != nil:
		return invalidf("%v", err)
	case o.Topics == "":
		return invalidf("the topic pattern is empty: use .* to select all topics")
	case isCommaList(o.Topics) || isCommaList(o.ExcludeTopics):
		return invalidf("topic patterns are regular expressions: separate names with | instead of a comma")
	case o.BytesPerSecond < 0:
		return invalidf("the bandwidth limit must not be negative")
	case interval != 0 && (interval < minSyncInterval.Milliseconds() || interval > time.Hour.Milliseconds()):
		return invalidf("the sync interval must be between %v and 1h", minSyncInterval)
	}
	return nil
}

// isCommaList reports whether a pattern requires a comma, which no topic name contains.
func isCommaList(pattern string) bool {
	return strings.Contains(pattern, ",") && !strings.ContainsAny(pattern, "{[")
}

// probe returns the layout of the given source topics. It checks the cluster ID unless clusterID is
// empty.
func (s *Service) probe(
	ctx context.Context, from metadata.MirrorSource, clusterID string, topics ...string,
) (source.Layout, error) {
	client, err := s.dial(source.DialOptions{Source: from})
	if err != nil {
		return source.Layout{}, invalidf("%v", err)
	}
	defer client.Close()

	// The slice must not be nil, which would request all topics.
	layout, err := client.Layout(ctx, append([]string{}, topics...))
	switch {
	case err != nil:
		return layout, invalidf("the node cannot connect to the source %s: %s", from, describe(err))
	case clusterID != "" && layout.ClusterID != clusterID:
		return layout, invalidf("the source %s has the cluster ID %.64q, expected %q", from, layout.ClusterID,
			clusterID)
	}
	return layout, nil
}

// Update implements Admin.
func (s *Service) Update(ctx context.Context, name string, d Definition) error {
	_, m, err := s.find(name)
	if err != nil {
		return err
	}

	change := metadata.AlterMirror{Source: d.Source}
	if d.Options != nil {
		if err := cmp.Or(checkOptions(*d.Options), s.checkOverrides(name, *d.Options)); err != nil {
			return err
		}
		change.Options = new(*d.Options)
		if d.ACLsUnspecified {
			change.Options.ACLs = m.Options.ACLs
		}
	}

	if d.Source != nil {
		if err := checkCA(d.Source); err != nil {
			return err
		}
		if _, err := s.probe(ctx, *d.Source, m.SourceClusterID); err != nil {
			return err
		}
	}

	return s.alter(ctx, m, change)
}

func pausedState(paused bool) metadata.MirrorState {
	if paused {
		return metadata.MirrorPaused
	}
	return metadata.MirrorRunning
}

// SetPaused implements Admin.
func (s *Service) SetPaused(ctx context.Context, name string, paused bool) error {
	_, m, err := s.find(name)
	if err != nil {
		return err
	}

	if err := s.alter(ctx, m, metadata.AlterMirror{State: pausedState(paused)}); err != nil {
		return err
	}

	// Run replaces the worker asynchronously, but this node must stop copying before a pause
	// returns.
	s.cancelIfReplaced(name)
	return nil
}

// Attach implements Admin.
func (s *Service) Attach(ctx context.Context, name string, all ...Attachment) error {
	if err := s.options.Metadata.Sync(); err != nil {
		return err
	}

	image := s.node.Image()
	var changes []*metadata.AttachTopic
	var topics []string
	for _, a := range all {
		attach := &metadata.AttachTopic{
			ID: metadata.TopicID(a.ID), SourceID: metadata.TopicID(a.SourceID),
			Shared: a.SharedOffsets, Cutover: a.CutoverID,
		}
		t := image.ByID[attach.ID]
		if t == nil {
			return invalidf("no topic has the ID %s", a.ID)
		}

		if !a.DryRun {
			changes = append(changes, attach)
			topics = append(topics, t.Name)
		} else if err := attach.CheckCutover(t); err != nil {
			return err
		}
	}
	if len(changes) == 0 {
		return nil
	}

	m, missing := image.FindMirror(name)
	if missing != nil {
		return missing
	}

	layout, err := s.probe(ctx, m.Source, m.SourceClusterID, topics...)
	if err != nil {
		return err
	}
	for i, topic := range topics {
		from, ok := layout.Topics[topic]
		if !ok || from.Err != nil || from.ID != changes[i].SourceID {
			return invalidf("topic %q was deleted or recreated on the source, or the mirror's user cannot access it",
				topic)
		}
	}

	errs := make([]error, len(changes))
	actors.RunInBatches(s.node, len(changes), concurrentAttachments, func(i int) {
		errs[i] = s.alter(ctx, m, metadata.AlterMirror{Attach: changes[i]})
	})
	return cmp.Or(errs...)
}

// concurrentAttachments is the number of topics that can share a commit.
const concurrentAttachments = 64

// Recopy implements Admin. It requires the source partition, so that it does not delete the only copy.
func (s *Service) Recopy(ctx context.Context, name, topic string, partition int32) error {
	image, m, err := s.find(name)
	if err != nil {
		return err
	}

	key := source.Key{Topic: topic, Index: partition}
	partitions := s.collectStatus(ctx, image, m).Partitions
	at := slices.IndexFunc(partitions, func(p PartitionStatus) bool { return p.Key() == key })
	switch {
	case at < 0:
		return invalidf("mirror %q has no partition %s: see `troupe mirror status %s`", name, key, name)
	case m.State.CutOver() || partitions[at].State == Promoted:
		return invalidf("%s is promoted and cannot be recopied", key)
	case partitions[at].State == Unavailable:
		return invalidf("%s has no leader: restart its nodes, or delete the topic to copy it again", key)
	}

	layout, err := s.probe(ctx, m.Source, m.SourceClusterID, topic)
	if err != nil {
		return err
	}
	_, err = layout.Locate(key)
	err = cmp.Or(checkTopic(image.Topics[topic], layout), err)
	if err != nil {
		return invalidf("cannot recopy %s: %s", key, describe(err))
	}

	// The new Raft group begins at a higher term, so clients and backups detect the replacement by
	// its leader epoch, as after an unclean election.
	return s.alter(ctx, m, metadata.AlterMirror{Recopy: &metadata.RecopyPartition{
		RaftGroup: image.Partition(topic, partition).RaftGroup,
		FirstTerm: uint64(partitions[at].Epoch) + recopyTermGap,
	}})
}

// Delete implements Admin.
func (s *Service) Delete(ctx context.Context, name string) error {
	_, m, err := s.find(name)
	if err != nil {
		return err
	}
	return s.alter(ctx, m, metadata.AlterMirror{Delete: true})
}
