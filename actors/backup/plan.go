package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// RestoreRequest describes a restore. Without Selector.Topic, it restores all topics and the
// ClusterState.
type RestoreRequest struct {
	Selector
	NewName           string            // requires Selector.Topic
	ReplicationFactor int               // 0 selects the original value
	Configs           map[string]string // replace the settings of every restored topic
	SkipOffsets       bool
	SkipExisting      bool // omit topics whose names are in use, instead of failing
	DryRun            bool
}

// Action is the effect of an operation on a topic.
type Action string

// Actions.
const (
	ActionBackUp Action = "back up"
	ActionVerify Action = "verify"
	ActionCreate Action = "create"
	ActionResume Action = "resume"
	ActionSkip   Action = "skip" // the topic exists
)

// Report is the result of an operation, or its plan in a dry run.
type Report struct {
	Point  PointInfo
	Topics []TopicReport
	// Omitted lists the selected topics that Point lacks.
	Omitted []Omission
	// The number of entries that a cluster restore adds.
	ACLs        int
	Quotas      int
	Credentials int
	Warnings    []string
	// Problems describes the objects that failed verification.
	Problems []string
}

// TopicReport describes one topic of a Report.
type TopicReport struct {
	Name       string
	Action     Action
	Partitions int
	Bytes      int64 // see Topic.Bytes
}

// PlanCreate lists the topics that a new restore point would contain.
func PlanCreate(image *metadata.Image, selects func(topic string) bool) (r Report) {
	for _, t := range (&cut{selects: selects}).selectTopics(image) {
		r.Topics = append(r.Topics, TopicReport{Name: t.Name, Action: ActionBackUp, Partitions: len(t.Partitions)})
	}
	var exists, selected bool
	for name, t := range image.Topics {
		if !t.Internal {
			exists, selected = true, selected || selects(name)
		}
	}
	if exists && !selected {
		r.Warnings = append(r.Warnings, "backup.topics and backup.topics.exclude select no topic")
	}
	return r
}

// NewTopic describes a topic that a restore creates.
type NewTopic struct {
	Name              string
	Partitions        int
	ReplicationFactor int // may exceed the number of nodes
	Configs           map[string]string
	Origin            string // see metadata.Topic.RestoredFrom
}

// topicRestore is the restore of one topic.
type topicRestore struct {
	NewTopic
	source *Topic
	id     metadata.TopicID // zero until the topic exists
}

// clusterOriginSuffix marks the origin of a topic that a cluster restore created.
const clusterOriginSuffix = "/all"

func originOf(p *Point, t *Topic, req RestoreRequest) string {
	if req.Topic == "" {
		return p.ID + "/" + t.ID + clusterOriginSuffix
	}
	return p.ID + "/" + t.ID
}

// sameSource reports whether two origins identify the same topic of the same point.
func sameSource(a, b string) bool {
	return strings.TrimSuffix(a, clusterOriginSuffix) == strings.TrimSuffix(b, clusterOriginSuffix)
}

// originPoint returns the ID of the point from which t was restored.
func originPoint(t *metadata.Topic) string {
	id, _, _ := strings.Cut(t.RestoredFrom, "/")
	return id
}

// UnfinishedRestores returns the point ID of each running or interrupted restore, by topic name.
func UnfinishedRestores(image *metadata.Image) map[string]string {
	points := make(map[string]string)
	for name, t := range image.Topics {
		if t.Restoring {
			points[name] = originPoint(t)
		}
	}
	return points
}

// resumes reports whether req repeats the request that created t. A cluster restore must not
// continue with the possibly much older point of a single topic's restore.
func (req RestoreRequest) resumes(t *metadata.Topic) bool {
	if req.Topic == "" {
		return strings.HasSuffix(t.RestoredFrom, clusterOriginSuffix)
	}
	return t.Name == cmp.Or(req.NewName, req.Topic)
}

// findPoint selects the point. Unless the request names one, an interrupted restore continues with
// its original point.
func (r *Restorer) findPoint(ctx context.Context, req RestoreRequest, image *metadata.Image) (*Point, error) {
	s, unfinished := req.Selector, UnfinishedRestores(image)
	for _, name := range slices.Sorted(maps.Keys(unfinished)) {
		if s.Point == "" && req.resumes(image.Topics[name]) {
			s.Point = unfinished[name]
			p, err := r.Find(ctx, s)
			if err != nil {
				return nil, fmt.Errorf("resume the restore of topic %q (delete it to use another point): %w", name, err)
			}
			return p, nil
		}
	}
	if s.Point == "" && s.ClusterID == "" {
		if req.Topic == "" { // The latest point of a new cluster would be empty.
			return nil, errors.New("a cluster restore requires a cluster ID or restore point: run `troupe backup list`")
		}
		return r.findOwn(ctx, s, image)
	}
	return r.Find(ctx, s)
}

// findOwn searches the cluster's own points. If none matches, it continues with those of the
// clusters from whose disks it was restored.
func (r *Restorer) findOwn(ctx context.Context, s Selector, image *metadata.Image) (p *Point, err error) {
	for _, id := range slices.Backward(lineage(image)) {
		s.ClusterID = id
		if p, err = r.Find(ctx, s); !errors.Is(err, errNoPoint) {
			break
		}
	}
	return p, err
}

// lineage returns all owner IDs that the cluster has used, oldest first.
func lineage(image *metadata.Image) []string {
	return append(slices.Clip(image.Bucket.FormerOwnerIDs), image.BucketOwnerID())
}

// plan validates the whole request and returns the topics to create or resume.
func (r *Restorer) plan(p *Point, req RestoreRequest, image *metadata.Image) ([]*topicRestore, Report, error) {
	report := Report{Point: p.PointInfo}
	var topics []*topicRestore
	for i := range p.Topics {
		source := &p.Topics[i]
		if source.Internal || req.Topic != "" && req.Topic != source.Name {
			continue
		}
		t := &topicRestore{source: source, NewTopic: NewTopic{
			Name: cmp.Or(req.NewName, source.Name), Partitions: len(source.Partitions),
			Origin:            originOf(p, source, req),
			ReplicationFactor: cmp.Or(req.ReplicationFactor, source.ReplicationFactor),
			Configs:           r.topicConfigs(source, req, image),
		}}
		action, err := r.chooseAction(t, image.Topics[t.Name], req)
		if err != nil {
			return nil, report, fmt.Errorf("cannot restore topic %q: %w", t.Name, err)
		}
		report.Topics = append(report.Topics, TopicReport{t.Name, action, t.Partitions, source.Bytes()})
		if action != ActionSkip {
			topics, report.Warnings = append(topics, t), append(report.Warnings, r.warnings(p, t, image)...)
		}
	}
	if req.Topic == "" {
		missing := p.missingFrom(image)
		report.ACLs, report.Quotas = len(missing.ACLs), len(missing.Quotas)
		report.Credentials = len(missing.Credentials)
		if slices.Contains(lineage(image), p.ClusterID) && report.ACLs+report.Credentials > 0 {
			report.Warnings = append(report.Warnings,
				"the restore recreates ACLs or users that were deleted after the point; --topic restores neither")
		}
		if len(topics) == 0 {
			report.Warnings = append(report.Warnings, "the point contains no topic that this cluster lacks; "+
				"to restore deleted topics, select a point from before the deletion with --before or --point")
		}
	} else if len(report.Topics) == 0 {
		return nil, report, fmt.Errorf("cannot restore internal topic %q: restore the consumed topics", req.Topic)
	}
	if len(p.ACLs) > 0 && r.Local.Setting(image, "authorizer.class.name").Text() == "" {
		report.Warnings = append(report.Warnings, "the restore point has ACLs, but this cluster does not enforce "+
			"ACLs, so every client can read the restored records; set authorizer.class.name on every node")
	}
	return topics, report, nil
}

func (r *Restorer) chooseAction(t *topicRestore, existing *metadata.Topic, req RestoreRequest) (Action, error) {
	switch {
	case existing == nil:
		return ActionCreate, r.Target.ValidateTopic(t.NewTopic)
	case sameSource(existing.RestoredFrom, t.Origin) && existing.Restoring:
		t.id, t.Configs = existing.ID, existing.Configs
		for _, name := range slices.Sorted(maps.Keys(req.Configs)) {
			if v, err := configdef.ParseTopic(name, req.Configs[name]); err != nil || v.Text() != t.Configs[name] {
				return "", fmt.Errorf("the interrupted restore has a different %s: use `troupe topic alter`", name)
			}
		}
		return ActionResume, nil
	case req.SkipExisting:
		return ActionSkip, nil
	case existing.Restoring:
		return "", fmt.Errorf("another restore from point %s is unfinished: resume it, or delete the topic",
			originPoint(existing))
	case req.Topic == "" && sameSource(existing.RestoredFrom, t.Origin):
		return "", errors.New("the topic already exists: its restore from this point has finished; " +
			"add --skip-existing to restore any remaining topics")
	case req.Topic == "":
		return "", errors.New("the topic already exists: delete it, or omit it with --skip-existing")
	case sameSource(existing.RestoredFrom, t.Origin):
		return "", errors.New("the topic already exists: its restore from this point has finished")
	}
	return "", errors.New("the topic already exists: choose another name with --as, or delete it first")
}

func (r *Restorer) topicConfigs(source *Topic, req RestoreRequest, image *metadata.Image) map[string]string {
	configs := make(map[string]string)
	for _, name := range inheritedSettings {
		if v, ok := source.Inherited[name]; ok && v != r.Local.TopicSetting(image, &metadata.Topic{}, name).Text() {
			configs[name] = v
		}
	}
	maps.Copy(configs, source.Configs)
	maps.Copy(configs, req.Configs)
	return configs
}

func (r *Restorer) warnings(point *Point, t *topicRestore, image *metadata.Image) (all []string) {
	differs := func(a metadata.ACL) bool { return appliesToTopic(a, t.source.Name) != appliesToTopic(a, t.Name) }
	if t.Name != t.source.Name && slices.ContainsFunc(slices.Concat(point.ACLs, image.ACLs.All()), differs) {
		all = append(all, fmt.Sprintf("different ACLs apply to %q and %q, which can expose the restored records; "+
			"review them with `troupe acl list`", t.source.Name, t.Name))
	}
	if slices.ContainsFunc(t.source.Partitions, func(p Partition) bool { return len(p.Tiered) > 0 }) {
		all = append(all, fmt.Sprintf("the restore does not check the tiered records of topic %q; "+
			"run `troupe backup verify --point %s --topic %s`", t.Name, point.ID, t.source.Name))
	}
	if nodes := image.NumEligibleNodes(); t.ReplicationFactor > nodes {
		all = append(all, fmt.Sprintf("topic %q has %d of %d replicas until more nodes join",
			t.Name, nodes, t.ReplicationFactor))
	}
	policy := partition.PolicyOf(func(name string) configdef.Value {
		return r.Local.TopicSetting(image, &metadata.Topic{Configs: t.Configs}, name)
	})
	expired := func(s remotelog.Ref) bool {
		return s.MaxTimestamp >= 0 && r.Runtime.Now().UnixMilli()-s.MaxTimestamp > policy.RetentionMS
	}
	if policy.Delete && policy.RetentionMS >= 0 && slices.ContainsFunc(t.source.Partitions, func(p Partition) bool {
		return slices.ContainsFunc(p.Tiered, expired) || slices.ContainsFunc(p.Segments, expired)
	}) {
		all = append(all, fmt.Sprintf("topic %q has records older than its retention.ms, which are deleted after "+
			"the restore; use --set retention.ms=-1 to retain them", t.Name))
	}
	return all
}

// diskSpaceWarnings warns if the new topics need more than half of the free space. The margin
// allows for the disk reserves and uneven placement. Tiered segments need no space.
func diskSpaceWarnings(topics []*topicRestore, image *metadata.Image, free int64) []string {
	var needed int64
	for _, t := range topics {
		if image.ByID[t.id] != nil {
			continue // The free space already reflects an unknown part of a resumed topic.
		}
		replicas := int64(min(t.ReplicationFactor, image.NumEligibleNodes()))
		for _, p := range t.source.Partitions {
			needed += replicas * p.Segments.Bytes()
		}
	}
	if free == 0 || needed <= free/2 {
		return nil
	}
	return []string{fmt.Sprintf("the restored replicas need up to %d MiB, and the nodes have %d MiB free; "+
		"the restore stops if a node approaches its disk reserve", needed>>20, free>>20)}
}

func appliesToTopic(a metadata.ACL, topic string) bool {
	switch {
	case a.Kind != int8(kmsg.ACLResourceTypeTopic):
		return false
	case a.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed):
		return strings.HasPrefix(topic, a.Name)
	}
	return a.Name == topic || a.Name == "*"
}
