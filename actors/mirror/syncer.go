package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// DefaultSyncInterval is the default interval between synchronizations of topics, settings, offsets
// and ACLs.
const DefaultSyncInterval = 5 * time.Second

const (
	syncTimeout = 2 * time.Minute
	// maxListed limits each list of problems or groups in a status.
	maxListed = 100
)

// syncer copies a mirror's metadata. All steps are idempotent, so passes on different nodes may
// overlap.
type syncer struct {
	*Service
	mirror   *metadata.Mirror
	client   source.Client
	selector source.Selector
	dryRun   bool // change nothing

	// Results of the current pass.
	layout       source.Layout
	topics       map[string]*metadata.Topic // mirror topics whose source exists
	status       SyncStatus
	activeGroups []string // selected groups that have members on the source
}

// newSyncer returns a syncer whose client the caller must close.
func (s *Service) newSyncer(m *metadata.Mirror) (*syncer, error) {
	selector, err := source.NewSelector(m.Options)
	if err != nil {
		return nil, err
	}
	client, err := source.New(m.Source)
	return &syncer{Service: s, mirror: m, client: client, selector: selector}, err
}

func (r *run) runSyncer(ctx context.Context) {
	s, err := r.newSyncer(r.mirror)
	if err != nil {
		r.observed.lastSync.Store(&SyncStatus{At: r.host.Now().UnixMilli(), Problems: []string{describe(err)}})
		return
	}
	defer s.client.Close()
	interval := cmp.Or(time.Duration(r.mirror.Options.SyncIntervalMS)*time.Millisecond, DefaultSyncInterval)
	for ok := true; ok; ok = sleep(ctx, interval) {
		if !r.host.IsMetaLeader() {
			continue
		}
		status := s.syncOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		old := r.observed.lastSync.Swap(&status)
		if len(status.Problems) > 0 && (old == nil || len(old.Problems) == 0) {
			r.log.Warn("failed to synchronize mirror metadata", "mirror", r.mirror.Name, "error", status.Problems[0])
		}
	}
}

func (s *syncer) syncOnce(ctx context.Context) SyncStatus {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	s.status, s.activeGroups = SyncStatus{}, nil
	s.report("source", s.guard(func() error {
		if err := s.syncTopics(ctx); err != nil {
			return err
		}
		s.report("ACLs", s.syncACLs(ctx))
		s.syncOffsets(ctx, false)
		return nil
	}))
	s.status.At = s.host.Now().UnixMilli()
	return s.status
}

// report records err, if it is not nil, as a problem of the current pass.
func (s *syncer) report(subject string, err error) {
	if err != nil && len(s.status.Problems) < maxListed {
		s.status.Problems = append(s.status.Problems, subject+": "+describe(err))
	}
}

// syncTopics creates the selected topics, and updates the partition counts and settings of all
// mirror topics.
func (s *syncer) syncTopics(ctx context.Context) (err error) {
	if s.layout, err = s.client.Layout(ctx, nil); err != nil {
		return err
	}
	if err := checkCluster(s.mirror, s.layout); err != nil {
		return err
	}
	image := s.host.Image()
	var names []string
	for _, name := range s.selector.Topics(s.layout) {
		switch t := image.Topics[name]; {
		case t == nil:
			names = append(names, name)
		case t.Mirror != nil && t.Mirror.Name == s.mirror.Name:
		case !t.Mirror.Active() || image.Mirrors[t.Mirror.Name].SourceClusterID != s.mirror.SourceClusterID:
			s.report("topic "+name, errors.New("a local topic has the same name: save its records and delete it, "+
				"or exclude it with `troupe mirror update --exclude-topics`"))
		}
	}
	s.topics = make(map[string]*metadata.Topic)
	for _, t := range image.MirrorTopics(s.mirror.Name) {
		if checkTopic(t, s.layout) == nil { // Otherwise, its partitions report the error.
			names, s.topics[t.Name] = append(names, t.Name), t
		}
	}
	settings := s.client.Settings(ctx, names)
	for _, name := range names {
		s.report("topic "+name, s.syncTopic(ctx, name, settings[name]))
	}
	return nil
}

func (s *syncer) syncTopic(ctx context.Context, name string, settings source.Settings) error {
	from, t := s.layout.Topics[name], s.topics[name]
	switch {
	case from.Err != nil:
		return from.Err
	case settings.Err != nil:
		return fmt.Errorf("read the source settings: %w", settings.Err)
	case s.dryRun && (t == nil || len(t.Partitions) < len(from.Partitions)):
		return errors.New("some partitions are not mirrored yet")
	case s.dryRun:
		return nil
	case t == nil:
		return s.host.CreateTopic(ctx, name, len(from.Partitions), s.changedSettings(&metadata.Topic{}, settings),
			metadata.TopicMirror{Name: s.mirror.Name, SourceID: from.ID})
	case len(t.Partitions) < len(from.Partitions):
		if err := s.host.GrowTopic(ctx, t, len(from.Partitions)); err != nil {
			return err
		}
	}
	if changed := s.changedSettings(t, settings); len(changed) > 0 {
		return s.host.AlterTopic(ctx, t, changed)
	}
	return nil
}

// changedSettings returns the overrides that give t the effective settings of its source.
func (s *syncer) changedSettings(t *metadata.Topic, settings source.Settings) map[string]string {
	changed := make(map[string]string)
	for name, value := range settings.Values {
		current, overridden := t.Configs[name]
		if !overridden {
			current = s.host.TopicSetting(t, name).Text()
		}
		if current != value || !overridden && slices.Contains(source.RetentionSettings, name) {
			changed[name] = value
		}
	}
	return changed
}

// syncACLs adds missing ACLs and never deletes any. It adds all or none, because omitting a denial
// could grant access.
func (s *syncer) syncACLs(ctx context.Context) error {
	if !s.mirror.Options.ACLs {
		return nil
	}
	all, err := s.client.ACLs(ctx)
	if err != nil {
		return err
	}
	image := s.host.Image()
	topics, existing := image.MirrorTopics(s.mirror.Name), make(map[metadata.ACL]bool)
	for _, a := range image.ACLs.All() {
		existing[a] = true
	}
	missing := slices.DeleteFunc(all, func(a metadata.ACL) bool { return existing[a] || !isCopiedACL(a, topics) })
	local, _, _ := authz.ReadSettings(s.host.Setting) // The node validated them at startup.
	for _, a := range missing {
		if local.AllowEveryone && s.coversOtherResources(a) {
			return fmt.Errorf("none were added, because the ACL of %q on %q could lock out local clients that rely "+
				"on allow.everyone.if.no.acl.found: create that ACL manually, or use --acls=false", a.Principal, a.Name)
		}
		if err := authz.CheckACL(a); err != nil {
			return fmt.Errorf("unsupported ACL of %q on %q: %w", a.Principal, a.Name, err)
		}
	}
	if len(missing) == 0 || s.dryRun {
		return nil
	}
	return s.host.SubmitAdminCommand(ctx, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: missing}})
}

// coversOtherResources reports whether a is a pattern, or names a local topic or a group outside
// the mirror.
func (s *syncer) coversOtherResources(a metadata.ACL) bool {
	switch kind := kmsg.ACLResourceType(a.Kind); {
	case a.Name == "*" || a.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed):
		return true
	case kind == kmsg.ACLResourceTypeTopic:
		t := s.host.Image().Topics[a.Name]
		return t != nil && t.Mirror == nil
	default:
		return kind == kmsg.ACLResourceTypeGroup && !s.selector.MatchesGroup(a.Name)
	}
}

// isCopiedACL selects the ACLs of groups, transactional IDs and topics, which must be sorted by
// name. It excludes the denial of all writes that fences the source during a cutover.
func isCopiedACL(a metadata.ACL, topics []*metadata.Topic) bool {
	if kind := kmsg.ACLResourceType(a.Kind); kind != kmsg.ACLResourceTypeTopic {
		return kind == kmsg.ACLResourceTypeGroup || kind == kmsg.ACLResourceTypeTransactionalId
	}
	if a.Permission == int8(kmsg.ACLPermissionTypeDeny) {
		// Denials for other topics are needed too, because they can restrict a copied wildcard or
		// prefix.
		return a.Principal != "User:*" || a.Host != "*" || a.Operation != int8(kmsg.ACLOperationWrite)
	}
	i, found := slices.BinarySearchFunc(topics, a.Name, func(t *metadata.Topic, name string) int {
		return strings.Compare(t.Name, name)
	})
	if a.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed) {
		return i < len(topics) && strings.HasPrefix(topics[i].Name, a.Name)
	}
	return found || a.Name == "*"
}
