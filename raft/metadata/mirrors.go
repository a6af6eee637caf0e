package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// Mirror limits, which bound the snapshot size.
const (
	maxMirrors         = 32
	maxMirrorNameBytes = 64
	maxMirrorBytes     = 64 << 10
)

// MirrorState is a stage in the life cycle of a mirror.
type MirrorState string

// Mirror states. Promotion is irreversible.
const (
	MirrorRunning   MirrorState = "running"
	MirrorPaused    MirrorState = "paused"
	MirrorPromoting MirrorState = "promoting"
	MirrorPromoted  MirrorState = "promoted"
)

// CutOver reports whether promotion has begun or completed.
func (s MirrorState) CutOver() bool { return s == MirrorPromoting || s == MirrorPromoted }

// Mirror copies topics from another cluster (ADR 28). It is immutable.
type Mirror struct {
	Name string `json:"Name"`
	// ID is the metadata index at creation. It is also the import session of the mirror's
	// partitions.
	ID              uint64        `json:"ID"`
	Created         int64         `json:"Created"` // Unix ms
	State           MirrorState   `json:"State"`
	SourceClusterID string        `json:"SourceClusterID"`
	Source          MirrorSource  `json:"Source"`
	Options         MirrorOptions `json:"Options"`
	// Recopies counts the partitions that were replaced by RecopyPartition.
	Recopies uint64 `json:"Recopies,omitempty"`
	// CutOverTopics contains the sorted names of the topics that were promoted individually. A name
	// remains if its topic is deleted, so that the mirror does not copy the former source again.
	CutOverTopics []string `json:"CutOverTopics,omitempty"`

	Unknown Unknown `json:"-"`
}

// IsCutOver reports whether the promotion of a topic has begun or completed.
func (m *Mirror) IsCutOver(topic string) bool {
	_, found := slices.BinarySearch(m.CutOverTopics, topic)
	return found || m.State.CutOver()
}

// TopicMirror marks a topic as the read-only destination of a mirror.
type TopicMirror struct {
	Name     string  `json:"Name"`
	SourceID TopicID `json:"SourceID"` // zero if the source has no topic IDs
	// Shared contains, for each partition that existed before the mirror, the offset up to which it
	// equals the source.
	Shared []int64 `json:"Shared,omitempty"`
	// Promoted is set once the topic is writable. The link remains until the mirror is deleted.
	Promoted bool `json:"Promoted,omitempty"`

	Unknown Unknown `json:"-"`
}

// Active reports whether the topic is a read-only mirror. m may be nil.
func (m *TopicMirror) Active() bool { return m != nil && !m.Promoted }

// MirrorSource contains the connection settings of a source cluster. Only Brokers may be displayed.
type MirrorSource struct {
	Brokers []string `json:"brokers"`

	TLS         bool   `json:"tls,omitempty"`
	SkipVerify  bool   `json:"skip_verify,omitempty"`
	CA          string `json:"ca,omitempty"`          // PEM; empty selects the system CAs
	Certificate string `json:"certificate,omitempty"` // PEM
	Key         string `json:"key,omitempty"`         // PEM

	Mechanism string `json:"mechanism,omitempty"` // empty disables SASL
	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty"`   // or the OAUTHBEARER token
	TokenAuth bool   `json:"token_auth,omitempty"` // User and Password are a delegation token

	// With TokenURL, User and Password are OAuth client credentials. With AWS_MSK_IAM, they are an
	// access key, or empty to select the node's identity.
	TokenURL   string `json:"token_url,omitempty"`
	Scope      string `json:"scope,omitempty"`
	Extensions string `json:"extensions,omitempty"` // for OAUTHBEARER, as name=value,name=value

	Unknown Unknown `json:"-"`
}

// String returns the broker addresses, so that formatting a source does not disclose its
// credentials.
func (s MirrorSource) String() string { return strings.Join(s.Brokers, ",") }

// MirrorOptions selects the data of a mirror. Patterns are regular expressions that must match a
// whole name.
type MirrorOptions struct {
	Topics         string `json:"topics"`
	ExcludeTopics  string `json:"exclude_topics"`
	Groups         string `json:"groups"`
	ExcludeGroups  string `json:"exclude_groups"`
	ACLs           bool   `json:"acls"`
	FollowLogStart bool   `json:"follow_log_start"`
	BytesPerSecond int64  `json:"bytes_per_second"` // per node; 0 is unlimited
	SyncIntervalMS int64  `json:"sync_interval_ms"` // 0 selects the default
	// StartTimeMS, unless it is 0, is the Unix time of the first record to copy. It does not apply
	// to compacted topics.
	StartTimeMS int64 `json:"start_time_ms,omitempty"`
	// ReplicationFactor applies to new topics. 0 selects that of the source or the local default,
	// whichever is higher.
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// TopicConfigs contains topic settings that take precedence over those of the source.
	TopicConfigs map[string]string `json:"topic_configs,omitempty"`

	Unknown Unknown `json:"-"`
}

// AlterMirror creates, changes or deletes a mirror.
type AlterMirror struct {
	Name   string  `json:"Name"`
	Create *Mirror `json:"Create,omitempty"`

	// ID must match the mirror for all of the following changes.
	ID      uint64         `json:"ID,omitempty"`
	State   MirrorState    `json:"State,omitempty"`
	Source  *MirrorSource  `json:"Source,omitempty"`
	Options *MirrorOptions `json:"Options,omitempty"`
	Attach  *AttachTopic   `json:"Attach,omitempty"`
	Delete  bool           `json:"Delete,omitempty"`
	// Promote begins the promotion of some topics. Release makes promoting topics writable.
	Promote []TopicID `json:"Promote,omitempty"`
	Release []TopicID `json:"Release,omitempty"`

	Recopy *RecopyPartition `json:"Recopy,omitempty"`
	// Recopies must also match the mirror, so that a recopy invalidates the checks of a promotion.
	Recopies uint64 `json:"Recopies,omitempty"`
}

// AttachTopic adds an existing topic to a mirror, which makes the topic read-only. See TopicMirror
// for the fields.
type AttachTopic struct {
	ID       TopicID `json:"ID"`
	SourceID TopicID `json:"SourceID"`
	Shared   []int64 `json:"Shared"`
	Cutover  uint64  `json:"Cutover,omitempty"` // see Cutover.MirrorID
}

// Cutover identifies the promotion of a topic's copy in another cluster.
type Cutover struct {
	TopicID  TopicID `json:"TopicID"`  // in the other cluster
	MirrorID uint64  `json:"MirrorID"` // in the other cluster; increases with each promotion

	Unknown Unknown `json:"-"`
}

// CheckCutover returns an error if t was promoted after the cutover to which a refers. The
// attachment would otherwise treat the records of the current primary as divergent.
func (a *AttachTopic) CheckCutover(t *Topic) *protocol.Error {
	last := t.Cutover
	promotedSince := last != nil && !t.Mirror.Active() && last.TopicID == a.SourceID && last.MirrorID >= a.Cutover
	if promotedSince {
		return protocol.Errorf(kerr.InvalidRequest,
			"the cutover report is outdated, because topic %q was promoted on this cluster afterwards: "+
				"check which cluster is the primary, and use the report of the latest promotion", t.Name)
	}
	return nil
}

// MirrorTopics returns a mirror's topics, sorted by name.
func (i *Image) MirrorTopics(name string) (topics []*Topic) {
	for _, t := range i.Topics {
		if t.Mirror != nil && t.Mirror.Name == name {
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}

// FindMirror returns the named mirror, or an error if it does not exist.
func (i *Image) FindMirror(name string) (*Mirror, *protocol.Error) {
	if m := i.Mirrors[name]; m != nil {
		return m, nil
	}
	return nil, protocol.Errorf(kerr.ResourceNotFound, "mirror %q does not exist: see `troupe mirror list`", name)
}

// IsMirrorPaused reports whether t is a read-only topic of a paused mirror.
func (i *Image) IsMirrorPaused(t *Topic) bool {
	if !t.Mirror.Active() {
		return false
	}
	m := i.Mirrors[t.Mirror.Name]
	return m != nil && m.State == MirrorPaused
}

// checkMirrorCanGrow rejects new mirror partitions unless the topic is being copied, so that a
// promotion covers a fixed set of partitions. link may be nil.
func (i *Image) checkMirrorCanGrow(topic string, link *TopicMirror) *protocol.Error {
	if !link.Active() {
		return nil
	}
	if m := i.Mirrors[link.Name]; m == nil || m.State != MirrorRunning || m.IsCutOver(topic) {
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q is not copying topic %q", link.Name, topic)
	}
	return nil
}

func (a *AlterMirror) apply(i *Image, _ *Result) *protocol.Error {
	if a.Create != nil {
		return a.create(i)
	}

	current, err := i.FindMirror(a.Name)
	switch {
	case err != nil:
		return err
	case current.ID != a.ID:
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q was recreated during the request", a.Name)
	case current.Recopies != a.Recopies:
		return protocol.Errorf(kerr.InvalidRequest, "a partition of mirror %q was recopied during the request", a.Name)
	case a.Delete:
		return i.deleteMirror(a.Name)
	case a.State != "":
		return i.setMirrorState(*current, a.State)
	case len(a.Promote) > 0:
		return i.promoteTopics(*current, a.Promote)
	case len(a.Release) > 0:
		i.releaseTopics(current, a.Release)
		return nil
	case current.State.CutOver():
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q is %s and cannot be changed", a.Name, current.State)
	case a.Attach != nil:
		return a.attach(i)
	case a.Recopy != nil:
		return a.Recopy.apply(i, *current)
	}

	m := *current
	if a.Source != nil {
		m.Source = *a.Source
	}
	if a.Options != nil {
		m.Options = *a.Options
	}
	return i.setMirrorChecked(m)
}

func (a *AlterMirror) create(i *Image) *protocol.Error {
	switch {
	case ValidateTopicName(a.Name) != nil || len(a.Name) > maxMirrorNameBytes:
		return protocol.Errorf(kerr.InvalidRequest,
			"invalid mirror name: use 1 to %d letters, digits, periods, underscores or hyphens", maxMirrorNameBytes)
	case i.Mirrors[a.Name] != nil:
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q already exists", a.Name)
	case len(i.Mirrors) >= maxMirrors:
		return protocol.Errorf(kerr.PolicyViolation, "the maximum of %d mirrors is reached: delete one", maxMirrors)
	case a.Create.SourceClusterID == i.ClusterID:
		return protocol.Errorf(kerr.InvalidRequest, "the source of a mirror must be another cluster")
	}

	m := *a.Create
	m.Name = a.Name
	m.ID = i.Index
	return i.setMirrorChecked(m)
}

func (a *AlterMirror) attach(i *Image) *protocol.Error {
	t := i.ByID[a.Attach.ID]
	switch {
	case t == nil || t.Internal:
		return protocol.Errorf(kerr.InvalidRequest, "the topic is internal, or it was deleted or recreated")
	case i.Mirrors[a.Name].IsCutOver(t.Name):
		return protocol.Errorf(kerr.InvalidRequest, "this mirror promoted topic %q: create a new mirror", t.Name)
	case t.Mirror.Active() && t.Mirror.Name == a.Name:
		return nil // retry
	case len(a.Attach.Shared) > len(t.Partitions):
		return protocol.Errorf(kerr.InvalidPartitions, "topic %q has only %d partitions", t.Name, len(t.Partitions))
	case t.Mirror != nil && t.Mirror.Promoted && i.Mirrors[t.Mirror.Name].ID > a.ID:
		// The partitions would reject the older import session.
		return protocol.Errorf(kerr.InvalidRequest, "a newer mirror promoted topic %q: create a new mirror", t.Name)
	}

	if err := i.CheckOperation(t, OpBrokerWrite); err != nil {
		return err
	}
	if err := a.Attach.CheckCutover(t); err != nil {
		return err
	}

	attached := *t
	attached.Cutover = &Cutover{TopicID: a.Attach.SourceID, MirrorID: a.Attach.Cutover}
	attached.Mirror = &TopicMirror{Name: a.Name, SourceID: a.Attach.SourceID, Shared: a.Attach.Shared}
	i.setTopic(&attached)
	return nil
}

func (i *Image) setMirrorState(m Mirror, to MirrorState) *protocol.Error {
	reachableBeforeCutover := to == MirrorRunning || to == MirrorPaused || to == MirrorPromoting
	switch {
	case m.State == to, m.State == MirrorPromoted && to == MirrorPromoting:
		return nil // retry
	case m.State == MirrorPromoting && to == MirrorPromoted:
		m.Source = MirrorSource{Brokers: m.Source.Brokers} // discards the credentials
		i.updateMirrorTopics(m.Name, func(link TopicMirror) *TopicMirror {
			link.Promoted = true
			return &link
		})
	case m.State.CutOver() || !reachableBeforeCutover:
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q cannot change from %s to %s", m.Name, m.State, to)
	}

	m.State = to
	i.setMirror(m)
	return nil
}

func (i *Image) promoteTopics(m Mirror, ids []TopicID) *protocol.Error {
	names := slices.Clone(m.CutOverTopics)
	for _, id := range ids {
		t := i.ByID[id]
		if t == nil || t.Mirror == nil || t.Mirror.Name != m.Name {
			return protocol.Errorf(kerr.InvalidRequest, "a topic of mirror %q was deleted during the promotion", m.Name)
		}
		names = append(names, t.Name)
	}

	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > len(m.CutOverTopics) && !m.State.CutOver() {
		m.CutOverTopics = names
		i.setMirror(m)
	}
	return nil
}

// releaseTopics ignores the topics that m is not promoting, which may have been deleted.
func (i *Image) releaseTopics(m *Mirror, ids []TopicID) {
	i.cloneTopicMaps()
	for _, id := range ids {
		t := i.ByID[id]
		isMirrored := t != nil && t.Mirror.Active() && t.Mirror.Name == m.Name
		if !isMirrored || !m.IsCutOver(t.Name) {
			continue
		}

		link := *t.Mirror
		link.Promoted = true
		released := *t
		released.Mirror = &link
		i.putTopic(&released)
	}
}

func (i *Image) deleteMirror(name string) *protocol.Error {
	topics := slices.DeleteFunc(i.MirrorTopics(name), func(t *Topic) bool { return !t.Mirror.Active() })
	if len(topics) > 0 {
		return protocol.Errorf(kerr.InvalidRequest, "mirror %q has %d read-only topics, including %q: promote the "+
			"mirror or fail over to retain them, or pause it and delete them", name, len(topics), topics[0].Name)
	}

	i.updateMirrorTopics(name, func(TopicMirror) *TopicMirror { return nil })
	i.Mirrors = maps.Clone(i.Mirrors)
	delete(i.Mirrors, name)
	if len(i.Mirrors) == 0 {
		i.Mirrors = nil
	}
	return nil
}

func (i *Image) updateMirrorTopics(name string, update func(TopicMirror) *TopicMirror) {
	i.cloneTopicMaps()
	for _, t := range i.MirrorTopics(name) {
		updated := *t
		updated.Mirror = update(*t.Mirror)
		updated.WasMirrored = t.WasMirrored || updated.Mirror == nil
		i.putTopic(&updated)
	}
}

func (i *Image) setMirrorChecked(m Mirror) *protocol.Error {
	s := m.Source
	sourceBytes := len(s.String() + s.CA + s.Certificate + s.Key + s.Mechanism + s.User + s.Password +
		s.TokenURL + s.Scope + s.Extensions)
	o := m.Options
	optionBytes := len(o.Topics + o.ExcludeTopics + o.Groups + o.ExcludeGroups + fmt.Sprint(o.TopicConfigs))
	if len(m.SourceClusterID)+sourceBytes+optionBytes > maxMirrorBytes {
		return protocol.Errorf(kerr.PolicyViolation, "the settings of a mirror must not exceed %d bytes",
			maxMirrorBytes)
	}

	i.setMirror(m)
	return nil
}

func (i *Image) setMirror(m Mirror) {
	mirrors := make(map[string]*Mirror, len(i.Mirrors)+1)
	maps.Copy(mirrors, i.Mirrors)
	mirrors[m.Name] = &m
	i.Mirrors = mirrors
}
