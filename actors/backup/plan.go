package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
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
	MissingTopics     MissingPolicy
	SkipAccessControl bool // omit the ACLs and users
	// Confirmed allows adding ACLs and users to a cluster that is in use, from which an
	// administrator may have deleted them. It also allows restoring records without their ACLs or
	// schemas.
	Confirmed bool
	// AcceptDataLoss allows restoring topics with missing tiered objects or expired records.
	AcceptDataLoss bool
	// AllowLaggingReplicas lets the restore proceed without the replicas that are down or lagging.
	// Their disks may lack the space for the records that they receive later.
	AllowLaggingReplicas bool
	DryRun               bool
}

// Action is the effect of an operation on a topic.
type Action string

// Actions.
const (
	ActionBackUp Action = "back up"
	ActionVerify Action = "verify"
	ActionCreate Action = "create"
	ActionResume Action = "resume"
	ActionSkip   Action = "skip"  // the topic exists
	ActionMerge  Action = "merge" // add the missing schemas to the existing registry
)

// Report is the result of an operation, or its plan in a dry run.
type Report struct {
	Point  PointInfo
	Topics []TopicReport
	// Omitted lists the selected topics that Point lacks.
	Omitted []Omission
	// Deleted lists the points that a deletion removes, and LastCopies the topics that no other
	// point contains.
	Deleted    []PointInfo
	LastCopies []string
	// The number of entries that a cluster restore adds.
	ACLs        int
	Quotas      int
	Credentials int
	// Defaults contains the cluster-wide broker settings that a cluster restore applies.
	Defaults map[string]string
	Warnings []string
	// Problems describes the reasons that a restore of the verified data would fail.
	Problems []string
	Cleanup  *CleanupReport // set by a successful cleanup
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
	for _, t := range selectTopics(image, selects) {
		r.Topics = append(r.Topics, TopicReport{Name: t.Name, Action: ActionBackUp, Partitions: len(t.Partitions)})
	}

	var exists, selected bool
	for name, t := range image.Topics {
		if !t.Internal {
			exists = true
			selected = selected || selects(name)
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
	AllowConflicts    bool   // see topicadmin.NewTopic
}

// topicRestore is the restore of one topic.
type topicRestore struct {
	NewTopic
	source *Topic
	point  *Point           // contains source
	id     metadata.TopicID // zero until the topic exists
}

// clusterOriginSuffix marks the origin of a topic that a cluster restore created.
const clusterOriginSuffix = "/all"

// originOf omits the suffix for an earlier copy, whose point must not replace the plan's point when
// the restore resumes.
func (p *restorePlan) originOf(c topicCopy) string {
	if p.Topic == "" && c.point == p.point {
		return c.point.ID + "/" + c.ID + clusterOriginSuffix
	}
	return c.point.ID + "/" + c.ID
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

// originTopic returns the ID of the topic from whose backup t was restored, or zero.
func originTopic(t *metadata.Topic) metadata.TopicID {
	_, id, _ := strings.Cut(strings.TrimSuffix(t.RestoredFrom, clusterOriginSuffix), "/")
	return parseTopicID(id)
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
	s := req.Selector
	unfinished := UnfinishedRestores(image)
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
		return r.findOwn(ctx, s, Lineage(image))
	}
	return r.Find(ctx, s)
}

// findOwn searches the cluster's own points. If none matches, it continues with those of the
// clusters from whose disks it was restored.
func (r Repository) findOwn(ctx context.Context, s Selector, lineage []string) (p *Point, err error) {
	for _, id := range slices.Backward(lineage) {
		s.ClusterID = id
		if p, err = r.Find(ctx, s); !errors.Is(err, errNoPoint) {
			break
		}
	}
	return p, err
}

// Lineage returns all owner IDs that the cluster has used, oldest first.
func Lineage(image *metadata.Image) []string {
	return append(slices.Clip(image.Bucket.FormerOwnerIDs), image.BucketOwnerID())
}

// restorePlan is a validated request.
type restorePlan struct {
	RestoreRequest
	point *Point
	image *metadata.Image
	local metadata.LocalConfig // includes report.Defaults
	// inUse is set if the target has available topics, or is the cluster that created the point.
	inUse bool

	topics  []*topicRestore // to create or resume
	offsets []offsetsRestore
	state   ClusterState // the entries to add
	report  Report
}

func (p *restorePlan) warnf(format string, args ...any) {
	p.report.Warnings = append(p.report.Warnings, fmt.Sprintf(format, args...))
}

// plan validates the whole request. Its result is not nil even if it fails.
func (r *Restorer) plan(
	ctx context.Context, p *Point, req RestoreRequest, image *metadata.Image,
) (*restorePlan, error) {
	plan := &restorePlan{
		RestoreRequest: req, point: p, image: image, local: r.Local, report: Report{Point: p.PointInfo},
		inUse: slices.Contains(Lineage(image), p.ClusterID),
	}
	plan.report.Warnings = r.selectionWarnings(ctx, req.Selector, p)
	for _, t := range image.Topics {
		isAvailable := !t.Internal && !t.Restoring
		plan.inUse = plan.inUse || isAvailable
	}

	if req.Topic == "" {
		r.planDefaults(plan)
	} else if p.Topic(req.Topic).Internal {
		return plan, fmt.Errorf("cannot restore internal topic %q: restore the consumed topics", req.Topic)
	}

	err := r.planTopics(ctx, plan)
	if err == nil && !req.SkipOffsets {
		err = r.planOffsets(ctx, plan)
	}
	if err != nil {
		return plan, err
	}

	isRenamed := req.NewName != "" && req.NewName != req.Topic
	if isRenamed && len(plan.offsets) > 0 {
		plan.warnf("the groups of %q also receive offsets for %q, which count toward their lag; "+
			"add --skip-offsets if they will not consume it", req.Topic, req.NewName)
	}
	if len(p.ACLs) > 0 && r.Local.Setting(image, "authorizer.class.name").Text() == "" {
		plan.warnf("the restore point has ACLs, but this cluster does not enforce " +
			"ACLs, so every client can read the restored records; set authorizer.class.name on every node")
	}
	plan.report.Warnings = append(plan.report.Warnings,
		diskSpaceWarnings(plan.topics, image, r.Target.FreeBytes(ctx))...)

	if req.Topic != "" {
		return plan, errors.Join(plan.checkExposure(), plan.checkSchemaIDs(), r.checkDataLoss(ctx, plan))
	}
	if len(plan.topics) == 0 {
		plan.warnf("the point contains no topic that this cluster lacks; " +
			"to restore deleted topics, select a point from before the deletion with --before or --point")
	}
	// One confirmation covers several checks, so the error must report all of them.
	return plan, errors.Join(plan.planClusterState(), plan.checkExposure(), plan.checkSchemaIDs(),
		r.checkDataLoss(ctx, plan))
}

func (r *Restorer) planTopics(ctx context.Context, plan *restorePlan) error {
	copies, err := r.selectCopies(ctx, plan.point, plan, func(name string, internal bool) bool {
		if plan.Topic != "" {
			return name == plan.Topic
		}
		existing := plan.image.Topics[name]
		skipped := plan.SkipExisting && existing != nil && !existing.Restoring
		skipsOmitted := skipped && plan.point.Omission(name) != nil
		return !internal && !skipsOmitted
	})
	if err != nil {
		return err
	}

	for _, c := range copies {
		t := &topicRestore{source: c.Topic, point: c.point, NewTopic: NewTopic{
			Name: cmp.Or(plan.NewName, c.Name), Partitions: len(c.Partitions), Origin: plan.originOf(c),
			ReplicationFactor: cmp.Or(plan.ReplicationFactor, c.ReplicationFactor),
			Configs:           plan.topicConfigs(c.Topic),
		}}
		added := plan.completeProtection(t.Configs)

		existing := plan.image.Topics[t.Name]
		action, err := r.chooseAction(t, existing, plan)
		if err != nil {
			return fmt.Errorf("cannot restore topic %q: %w", t.Name, err)
		}
		plan.report.Topics = append(plan.report.Topics,
			TopicReport{Name: t.Name, Action: action, Partitions: t.Partitions, Bytes: c.Bytes()})
		if action == ActionMerge {
			continue
		}
		if action == ActionCreate && len(added) > 0 {
			plan.warnf("topic %q: %s", t.Name, configdef.DescribeAddedOverrides(added))
		}

		if action != ActionSkip {
			plan.topics = append(plan.topics, t)
			plan.report.Warnings = append(plan.report.Warnings, topicWarnings(plan, t)...)
		} else if existing.ID != c.topicID() && existing.RestoredFrom == "" {
			plan.warnf("the skipped topic %q is not the topic in the backup; if a client created it automatically, "+
				"stop the client, delete the topic and restore it", t.Name)
		}
	}
	return nil
}

func (p *restorePlan) planClusterState() error {
	s := p.point.missingFrom(p.image)
	addsAccess := len(s.ACLs)+len(s.Credentials) > 0
	if addsAccess && p.SkipAccessControl {
		p.warnf("the restore omits %s; ensure that the existing ACLs protect the restored topics", s.describeAccess())
		s.ACLs = nil
		s.Credentials = nil
		addsAccess = false
	}

	p.state = s
	p.report.ACLs = len(s.ACLs)
	p.report.Quotas = len(s.Quotas)
	p.report.Credentials = len(s.Credentials)

	if addsAccess && p.inUse {
		err := fmt.Errorf("the restore would add %s, which may have been deleted deliberately: "+
			"confirm this with --yes, or omit them with --skip-access-control", s.describeAccess())
		if err := p.requireConfirmation(err); err != nil {
			return err
		}
	}
	return s.check()
}

// checkRestorable applies the rules of topic creation that do not depend on the target cluster.
func (t NewTopic) checkRestorable() error {
	if err := metadata.ValidateTopicName(t.Name); err != nil {
		return err
	}
	if t.ReplicationFactor < 1 {
		return fmt.Errorf("invalid replication factor %d", t.ReplicationFactor)
	}
	if t.Partitions > topicadmin.MaxPartitionsPerRequest {
		return topicadmin.ErrTooManyPartitions
	}

	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		if _, err := configdef.ParseTopic(name, t.Configs[name]); err != nil {
			return err
		}
	}
	return nil
}

// validateTopic accepts a conflict between the topic's settings unless the operator overrides any.
// A change of the broker defaults can cause such a conflict in an existing topic.
func (r *Restorer) validateTopic(t *topicRestore, plan *restorePlan) error {
	if err := t.checkRestorable(); err != nil {
		return err
	}

	n := t.NewTopic
	n.Configs = make(map[string]string)
	maps.Copy(n.Configs, t.source.Inherited) // The target may not have the restored defaults yet.
	maps.Copy(n.Configs, t.Configs)

	err := r.Target.ValidateTopic(n)
	t.AllowConflicts = true
	n.AllowConflicts = true
	if protocol.Code(err) != kerr.InvalidConfig.Code || len(plan.Configs) > 0 {
		return err
	}

	if err := r.Target.ValidateTopic(n); err != nil {
		return err
	}
	plan.warnf("topic %q is restored with conflicting settings; correct them with `troupe topic alter`: %v",
		t.Name, err)
	return nil
}

func (r *Restorer) chooseAction(t *topicRestore, existing *metadata.Topic, plan *restorePlan) (Action, error) {
	switch req := plan.RestoreRequest; {
	case existing == nil:
		return ActionCreate, r.validateTopic(t, plan)
	case sameSource(existing.RestoredFrom, t.Origin) && existing.Restoring:
		t.id = existing.ID
		t.Configs = existing.Configs
		for _, name := range slices.Sorted(maps.Keys(req.Configs)) {
			if v, err := configdef.ParseTopic(name, req.Configs[name]); err != nil || v.Text() != t.Configs[name] {
				return "", fmt.Errorf("the interrupted restore has a different %s: use `troupe topic alter`", name)
			}
		}
		return ActionResume, nil
	case plan.mergesRegistry():
		return ActionMerge, nil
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

func (p *restorePlan) topicConfigs(source *Topic) map[string]string {
	configs := make(map[string]string)
	for name, v := range source.Inherited {
		s := configdef.Topic(name)
		restoresEffective := s != nil && s.Copy.Restore == configdef.RestoreEffective
		if restoresEffective && v != p.local.TopicSetting(p.image, &metadata.Topic{}, name).Text() {
			configs[name] = v
		}
	}

	// Later copies take precedence: the topic's overrides replace the inherited values, and the
	// request's settings replace both.
	maps.Copy(configs, restoredOverrides(source.Configs, configdef.Topic))
	maps.Copy(configs, p.Configs)
	return configs
}

// completeProtection adds the values that a deletion protection requires to the result of
// topicConfigs, and returns them. They equal those in the backup, even while the nodes differ.
func (p *restorePlan) completeProtection(configs map[string]string) map[string]string {
	if !configdef.IsProtected(configs) {
		return nil
	}

	topic := &metadata.Topic{Configs: configs}
	added := configdef.InheritedValues(configs,
		func(name string) configdef.Value { return p.local.TopicSetting(p.image, topic, name) })
	maps.Copy(configs, added)
	return added
}

func topicWarnings(plan *restorePlan, t *topicRestore) (all []string) {
	point, image := t.point, plan.image
	differs := func(a metadata.ACL) bool { return appliesToTopic(a, t.source.Name) != appliesToTopic(a, t.Name) }
	if t.Name != t.source.Name && slices.ContainsFunc(slices.Concat(point.ACLs, image.ACLs.All()), differs) {
		all = append(all, fmt.Sprintf("different ACLs apply to %q and %q, which can expose the restored records; "+
			"review them with `troupe acl list`", t.source.Name, t.Name))
	}

	if t.source.isTiered() && !plan.FromSource {
		all = append(all, fmt.Sprintf("the restore does not read the tiered records of topic %q; "+
			"run `troupe backup verify --point %s --topic %s`", t.Name, point.ID, t.source.Name))
	}

	if nodes := image.NumEligibleNodes(); t.ReplicationFactor > nodes {
		all = append(all, fmt.Sprintf("topic %q has only %d of %d replicas, so it tolerates fewer failures; "+
			"the rest are added as nodes join, unless you set --replication-factor %[2]d",
			t.Name, nodes, t.ReplicationFactor))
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
