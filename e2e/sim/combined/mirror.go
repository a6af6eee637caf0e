package combined

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	maxMirrorPause = 90 * time.Second
	// settleTime is the time after a fault within which deposed leaders stop serving reads.
	settleTime = 5 * time.Second
)

// operateMirror performs one random action of the standby's operator. It creates, pauses, repairs
// or audits the mirror, or promotes or fails over some or all topics. After a complete promotion,
// it starts again.
func (s *scenario) operateMirror() {
	switch n := s.RandIntN(24); {
	case s.mirrorPromoted:
		if n < 6 {
			s.resetStandby()
		}
	case !s.mirrorCreated:
		if s.OneIn(2) {
			s.createMirror()
		}
	case n < 2:
		s.tracef("pause the mirror: %v", s.standby.pauseMirror(true))
		s.sleepUpTo(maxMirrorPause)
		s.resumeMirror()
	case n < 5:
		s.repairMirror()
	case n < 7:
		s.tracef("promote: %v", s.promote(s.randomPromotion(false)))
	case n == 7 && s.OneIn(2):
		s.tracef("fail over: %v", s.promote(s.randomPromotion(true)))
	default:
		s.auditMirror()
	}
}

func (s *scenario) createMirror() {
	o := metadata.MirrorOptions{
		Topics: originalPrefix + ".*", Groups: ".*", ACLs: true, FollowLogStart: !s.OneIn(3),
		BytesPerSecond: pick(s, []int64{0, 0, 32 << 10}),
	}
	if s.OneIn(4) {
		o.ReplicationFactor = 1
	}
	if s.hasRegistry() {
		o.Topics += "|" + metadata.Schemas
	}

	s.mirrorCreated = true
	s.eventually("create the mirror", func() error { return s.standby.createMirror(o) })
	s.tracef("created the mirror: %+v", o)
}

// resetStandby deletes a promoted mirror and its topics, so that a new mirror can copy them.
func (s *scenario) resetStandby() {
	s.pauseApplications()
	defer func() { s.paused = false }()

	for _, t := range s.liveTopics(func(t *topic) bool { return t.cluster == s.standby && !isRestored(t) }) {
		t.deleted = true
	}
	for _, t := range slices.Clone(s.topics) {
		if isOriginal(t) {
			s.eventually("delete a topic", func() error { return s.standby.deleteTopic(t.name) })
		}
	}

	if s.hasRegistry() {
		s.eventually("delete the registry", func() error {
			// This fails if an earlier attempt has deleted the topic.
			_ = s.standby.configure(metadata.Schemas, map[string]string{"troupe.registry.deletable": "true"})
			return s.standby.deleteTopic(metadata.Schemas)
		})
	}

	s.eventually("delete the mirror", s.standby.deleteMirror)
	s.await(func() bool { return s.healthyFor() > settleTime })

	for _, t := range s.topics {
		t.promoted = false
	}
	s.mirrorCreated = false
	s.mirrorPromoted = false
}

func (s *scenario) pauseApplications() {
	s.paused = true
	s.await(func() bool { return s.busy == 0 })
}

func (s *scenario) resumeMirror() {
	s.eventually("resume the mirror", func() error {
		if status, err := s.standby.mirrorStatus(); err == nil && status.State.CutOver() {
			return nil
		}
		return s.standby.pauseMirror(false)
	})
}

// repairMirror applies the remedies that the mirror's errors name: it recopies stopped partitions,
// deletes the copies of deleted topics and repairs the ACLs.
func (s *scenario) repairMirror() {
	status, err := s.standby.mirrorStatus()
	s.tracef("mirror status: %+v, %v", status.Sync, err)
	for _, p := range status.Partitions {
		switch {
		case topicState(status, p.Topic) != mirror.TopicMirroring:
			// The remedies apply only to topics that are still mirrored.
		case p.Topic == metadata.Schemas:
			// A recopy would remove the schemas of copied records.
		case p.State == mirror.Stopped && s.isDeletedOriginal(p.Topic):
			s.tracef("delete the stopped %s: %v", p.Topic, s.standby.deleteTopic(p.Topic))
		case p.State == mirror.Stopped && !strings.Contains(p.Error, "ACL"), s.OneIn(30) && !s.stopping:
			s.tracef("recopy %s (%s): %v", p.Key(), p.Error, s.standby.recopy(p.Key()))
			s.outcomes["recopies"]++
		}
	}

	s.repairACLs(strings.Join(status.Sync.Problems, "; "))
}

func (s *scenario) isDeletedOriginal(name string) bool {
	return slices.ContainsFunc(s.topics, func(t *topic) bool { return t.name == name && isOriginal(t) && t.deleted })
}

// repairACLs protects the topics that would be public, and makes the ACLs of users equal.
func (s *scenario) repairACLs(problems string) {
	names := []string{metadata.Schemas}
	for _, t := range s.liveTopics(isMirrored) {
		names = append(names, t.name)
	}
	for _, name := range names {
		if strings.Contains(problems, strconv.Quote(name)+" has no ACLs") {
			a := topicACL(name, "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow)
			s.acls = append(s.acls, a)
			s.tracef("create ACL %v: %v", a, s.primary.createACL(a))
		}
	}

	want, sourceErr := source.ReadACLs(background, s.primary)
	got, err := source.ReadACLs(background, s.standby)
	if err != nil || sourceErr != nil {
		return
	}

	for _, a := range s.acls {
		if slices.Contains(want, a) && !slices.Contains(got, a) {
			s.tracef("create ACL %v on the standby: %v", a, s.standby.createACL(a))
		} else if !slices.Contains(want, a) && slices.Contains(got, a) {
			s.tracef("delete ACL %v on the standby: %v", a, s.standby.deleteACL(a))
		}
	}
}

// auditMirror verifies that a mirror partition is a prefix of its source's committed history.
func (s *scenario) auditMirror() {
	l := s.randomLog(isMirrored)
	if l == nil {
		return
	}
	c, err := s.read(s.standby, l.Topic, l)
	if err != nil {
		return
	}

	s.checkMirroredSchemas(l, c)
	// A promotion whose response was lost can take effect at any time, and appends abort markers.
	status, _ := s.standby.mirrorStatus()
	for _, p := range status.Partitions {
		if p.Key() != l.Key || p.State == mirror.Unavailable || topicState(status, l.Topic) != mirror.TopicMirroring {
			continue
		}
		if err := l.check(c, expectationOfMirror(p), s.latestClock()); err != nil {
			s.ReportViolation(world.NoDataLoss, "the mirror of %s, which is %s: %v", l, p.State, err)
		}
		s.outcomes["mirror audits"]++
	}
}

// expectationOfMirror permits only the deviations that the status of a partition reports.
func expectationOfMirror(p mirror.PartitionStatus) expectation {
	return expectation{
		cutoff: never, abortsOpen: p.State == mirror.Promoted && p.Transactions > 0,
		missesTombstones: p.Verifying || p.Diverged,
	}
}

func isMirrored(t *topic) bool { return isOriginal(t) && !t.promoted }

// promote attempts a promotion or failover, and moves the applications to the promoted topics. For
// a planned promotion, it stops the applications and compares the clusters.
func (s *scenario) promote(o mirror.PromoteOptions) error {
	s.adoptPromoted(o)
	if s.mirrorPromoted { // An earlier attempt took effect late.
		return nil
	}

	if !o.Force {
		s.pauseApplications()
		defer func() { s.paused, s.comparing = false, false }()
		s.sleepUpTo(8 * time.Second)
	}

	result, err := s.standby.promoteMirror(o)
	if err == nil && len(result.Blockers) > 0 {
		s.blockers = result.Differences.Blocking()
		return errors.New(strings.Join(result.Blockers, "; "))
	}

	s.comparing = err == nil && !o.Force
	s.adoptPromoted(o)
	return err
}

func (s *scenario) adoptPromoted(o mirror.PromoteOptions) {
	status := s.awaitPromotion()
	if s.comparing {
		s.await(func() bool { return s.healthyFor() > settleTime })
	}

	for _, t := range s.liveTopics(isMirrored) {
		if topicState(status, t.name) == mirror.TopicPromoted {
			s.adopt(t, status, o)
		} else if s.comparing && (o.Topics == "" || o.Topics == t.name) {
			s.ReportViolation(world.VerifiedResults, "the promotion succeeded without %s", t.name)
		}
	}

	s.mirrorPromoted = status.State == metadata.MirrorPromoted
}

// awaitPromotion returns the status of the mirror when no promotion is in progress.
func (s *scenario) awaitPromotion() (status mirror.Status) {
	s.eventually("complete a promotion", func() (err error) {
		if status, err = s.standby.mirrorStatus(); err != nil {
			return err
		}

		for _, p := range status.Partitions {
			state := topicState(status, p.Topic)
			partitionLags := state == mirror.TopicPromoted && p.State != mirror.Promoted
			if state == mirror.TopicPromoting || partitionLags {
				return fmt.Errorf("%s is %s", p.Key(), p.State)
			}
		}
		if status.State == metadata.MirrorPromoting {
			return errors.New("the mirror is still being promoted")
		}
		return nil
	})
	return status
}

// adopt checks the promoted copy of t and adds it to the writable topics.
func (s *scenario) adopt(t *topic, status mirror.Status, o mirror.PromoteOptions) {
	read := make(map[*log]contents)
	s.readTopic(s.standby, t.name, t, read)
	for _, p := range status.Partitions {
		if p.Topic != t.name {
			continue
		}

		l := t.logs[p.Partition]
		c := read[l]
		e := expectationOfMirror(p)
		err := s.checkOffsets(s.standby, t.name, l, c, e)
		c.end = min(c.end, p.End) // The promotion has appended abort markers.
		err = errors.Join(err, l.check(c, e, s.latestClock()))
		if err == nil && s.comparing {
			err = s.compare(l, c, o)
		}
		if err != nil {
			s.ReportViolation(world.VerifiedResults, "%s after its promotion with %+v: %v", l, o, err)
		}
		s.checkMirroredSchemas(l, c)
	}

	if t.secret {
		s.intrude(s.standby, t)
	}

	t.promoted = true
	s.topics = append(s.topics, t.fork(s.standby, t.name, read))
	if s.comparing {
		s.outcomes["promoted topics"]++
	} else {
		s.outcomes["failed over topics"]++
	}
}

// compare returns an error if an application would notice a planned promotion of l, whose copy has
// the contents c, except for the accepted differences.
func (s *scenario) compare(l *log, c contents, o mirror.PromoteOptions) error {
	t := l.topic
	read := make(map[*log]contents)
	s.readTopic(s.primary, t.name, t, read)
	original := read[l]

	accepted := accepts(o, diff.MissingRecords) || accepts(o, diff.MissingHistory)
	for _, r := range original.records {
		expired := r.offset < c.start && r.isOlder(s.retentionOf(t), s.latestClock())
		if !c.has(r) && !expired && !l.mayCompact(c, r, never) && !accepted {
			return fmt.Errorf("offset %d is missing from %s", r.offset, c)
		}
	}

	if len(c.records) > 0 && c.records[0].offset < l.trimmed && !accepts(o, diff.DeletedRecords) {
		return fmt.Errorf("the deleted offset %d has returned", c.records[0].offset)
	}
	return errors.Join(s.compareGroups(l, max(c.start, original.start), o), s.comparePermissions(t, o))
}

// compareGroups treats all offsets up to start as equal.
func (s *scenario) compareGroups(l *log, start int64, o mirror.PromoteOptions) error {
	for _, g := range l.groups() {
		if accepts(o, diff.GroupOffsets) || (g.share && accepts(o, diff.ShareGroups)) {
			continue
		}
		want := s.readOffset(s.primary, g, l.Key)
		got := s.readOffset(s.standby, g, l.Key)
		if max(want, start) != max(got, start) || (want == noOffset) != (got == noOffset) {
			return fmt.Errorf("%s resumes at offset %d instead of %d", g.name, got, want)
		}
	}
	return nil
}

func (s *scenario) comparePermissions(t *topic, o mirror.PromoteOptions) error {
	for _, user := range append([]string{intruder}, users...) {
		want, sourceErr := s.primary.as(user).permissions(t.name)
		got, err := s.standby.as(user).permissions(t.name)
		if sourceErr == nil && err == nil && got != want && !accepts(o, diff.ACLs) {
			return fmt.Errorf("%s has the permissions %b instead of %b", user, got, want)
		}
	}
	return nil
}

// finishMirror verifies that a planned promotion succeeds after the operator has applied the
// remedies.
func (s *scenario) finishMirror() {
	if s.mirrorPromoted {
		return
	}

	if len(s.liveTopics(isMirrored)) == 0 {
		s.createTopic()
	}
	if !s.mirrorCreated {
		s.createMirror()
	}
	s.resumeMirror()

	var o mirror.PromoteOptions
	acceptAt := s.Now.Plus(recoveryBound / 3) // Chance alone must not exhaust the bound.
	s.eventually("promote the mirror", func() error {
		err := s.promote(o)
		if err != nil {
			s.repairMirror()
			o = s.acceptDifference(o, s.Now > acceptAt)
		}
		return err
	})
}

func (s *scenario) randomPromotion(force bool) mirror.PromoteOptions {
	o := mirror.PromoteOptions{Force: force}
	if l := s.randomLog(isMirrored); l != nil && s.OneIn(2) {
		o.Topics = l.Topic
		o.Accept = []string{diff.SplitGroups}
	}
	return s.acceptDifference(o, false)
}

// acceptDifference accepts one kind of difference that has blocked the latest attempt. Unless
// always is set, it does so in half of the calls.
func (s *scenario) acceptDifference(o mirror.PromoteOptions, always bool) mirror.PromoteOptions {
	if len(s.blockers) > 0 && (always || s.OneIn(2)) {
		if kind := pick(s, s.blockers).Kind; kind != diff.Incomplete && !accepts(o, kind) {
			o.Accept = append(o.Accept, kind)
		}
	}
	return o
}

func accepts(o mirror.PromoteOptions, kind string) bool { return slices.Contains(o.Accept, kind) }

// topicState returns "" if the mirror does not contain the topic.
func topicState(status mirror.Status, name string) string {
	for _, t := range status.Topics {
		if t.Name == name {
			return t.State
		}
	}
	return ""
}
