package clients

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Parameters of the many-groups workload.
const (
	groupsPerClient = 150
	offsetRetention = time.Minute      // offsets.retention.minutes
	maxRequestDelay = 30 * time.Second // a request without a response may take effect within this time

	// maxOffsetMetadataBytes is the default offset.metadata.max.bytes. Large metadata fills the group budget.
	maxOffsetMetadataBytes = 4096
)

// RunManyGroups operates on many groups that no other client uses. Each group's offset must match
// its last acknowledged commit or a commit with an unknown outcome. An offset may disappear only
// through deletion, or expiry in an empty group.
func RunManyGroups(c *Client) {
	w := c.World
	owner := &groupOwner{member: &member{Client: c}, groups: map[string]*groupModel{}}
	for !w.Stopping {
		owner.step()
		c.SleepUpTo(w.ThinkTime() / 4)
	}
}

// groupOwner is the state of RunManyGroups.
type groupOwner struct {
	*member
	groups map[string]*groupModel
	due    []dueGroup // commits scheduled to race with offset expiry
	next   int64
}

// dueGroup is a scheduled offset commit.
type dueGroup struct {
	name string
	at   world.Instant
}

// groupModel tracks a group's possible offsets for partition 0 of the main topic.
type groupModel struct {
	offset    int64         // last acknowledged offset, or -1
	at        world.Instant // time that commit was sent
	uncertain []uncertainWrite
}

// uncertainWrite is a commit, or a deletion (offset -1), with an unknown outcome.
type uncertainWrite struct {
	offset int64
	at     world.Instant
}

// step performs a scheduled commit or a random group operation.
func (o *groupOwner) step() {
	w := o.World
	if o.coordinator < 0 || w.OneIn(50) || o.group == "" {
		o.group = "any"
		if !o.findCoordinator() {
			o.coordinator = -1
			return
		}
	}

	if len(o.due) > 0 && o.due[0].at <= w.Now {
		name := o.due[0].name
		o.due = o.due[1:]
		o.commitNextOffset(name)
		o.checkOffset(name)
		return
	}

	name := fmt.Sprintf("%s-%d", o.name, w.RandIntN(groupsPerClient))
	switch w.RandIntN(12) {
	case 0, 1, 2, 3:
		o.commitNextOffset(name)
	case 4:
		o.deleteGroup(name)
	case 5:
		o.joinAndCommit(name)
	case 6:
		o.joinDuringDeletion(name)
	case 7:
		o.commitWithExtremeSizes()
	default:
		o.checkOffset(name)
	}
}

func (o *groupOwner) model(name string) *groupModel {
	if o.groups[name] == nil {
		o.groups[name] = &groupModel{offset: -1}
	}
	return o.groups[name]
}

// pruneUncertain discards writes older than maxRequestDelay. It is called after a later write is
// acknowledged.
func (g *groupModel) pruneUncertain(now world.Instant) {
	g.uncertain = slices.DeleteFunc(g.uncertain, func(m uncertainWrite) bool {
		return now > m.at.Plus(maxRequestDelay)
	})
}

// commitNextOffset commits a new offset without joining the group.
func (o *groupOwner) commitNextOffset(name string) {
	w := o.World
	model := o.model(name)
	o.next++
	sentAt := w.Now
	code, err := o.sendOffsetCommit(name, o.next, maxOffsetMetadataBytes-w.RandIntN(64))

	switch {
	case err != nil || (code != 0 && isRetriable(code)):
		model.uncertain = append(model.uncertain, uncertainWrite{offset: o.next, at: sentAt})
		o.coordinator = -1
	case code == 0:
		model.offset = o.next
		model.at = sentAt
		model.pruneUncertain(w.Now)
		nearExpiry := sentAt.Plus(offsetRetention + w.RandDuration(1500*time.Millisecond))
		o.due = append(o.due, dueGroup{name: name, at: nearExpiry})
	}
}

// sendOffsetCommit commits as a non-member with the given metadata size and returns the error code.
func (o *groupOwner) sendOffsetCommit(group string, offset int64, bytes int) (int16, error) {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = o.World.randomVersion(2, 9)
	r.Group = group
	r.Generation = -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = MainTopic
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Offset = offset
	part.LeaderEpoch = -1
	part.Metadata = kmsg.StringPtr(strings.Repeat("m", bytes))
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	resp, err := o.Request(o.coordinator, r)
	if err != nil {
		return 0, err
	}
	return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, nil
}

// checkOffset compares a group's committed offset with the model.
func (o *groupOwner) checkOffset(name string) {
	model := o.model(name)
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = o.World.randomVersion(2, 7)
	r.Group = name
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic = MainTopic
	t.Partitions = []int32{0}
	r.Topics = append(r.Topics, t)

	resp, err := o.Request(o.coordinator, r)
	if err != nil || resp.(*kmsg.OffsetFetchResponse).ErrorCode != 0 {
		o.coordinator = -1
		return
	}

	got := resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	if got.ErrorCode == 0 && !o.isOffsetPossible(model, got.Offset) {
		o.World.ReportViolation(world.NoDataLoss,
			"group %s: got offset %d, want %d (committed at %s) or an uncertain write in %v",
			name, got.Offset, model.offset,
			time.Duration(model.at), model.uncertain)
	}
}

// isOffsetPossible reports whether offset is consistent with the model.
func (o *groupOwner) isOffsetPossible(g *groupModel, offset int64) bool {
	mayHaveExpired := o.World.Now > g.at.Plus(offsetRetention-2*o.World.maxClockSkew-time.Second)
	isUncertain := slices.ContainsFunc(g.uncertain, func(m uncertainWrite) bool { return m.offset == offset })
	return offset == g.offset || (offset == -1 && mayHaveExpired) || isUncertain
}

// newDeleteGroupRequest builds a DeleteGroups request for one group.
func newDeleteGroupRequest(name string) *kmsg.DeleteGroupsRequest {
	r := kmsg.NewPtrDeleteGroupsRequest()
	r.Version = 1
	r.Groups = []string{name}
	return r
}

// deleteGroup deletes a group and updates the model.
func (o *groupOwner) deleteGroup(name string) {
	w := o.World
	model := o.model(name)
	sentAt := w.Now
	resp, err := o.Request(o.coordinator, newDeleteGroupRequest(name))
	if err != nil {
		model.uncertain = append(model.uncertain, uncertainWrite{offset: -1, at: sentAt})
		o.coordinator = -1
		return
	}

	switch code := resp.(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode; {
	case code == 0:
		model.offset = -1
		model.pruneUncertain(w.Now)
	case code == kerr.GroupIDNotFound.Code && !o.isOffsetPossible(model, -1):
		w.ReportViolation(world.NoDataLoss, "group %s not found, but it committed offset %d at %s",
			name, model.offset, time.Duration(model.at))
	case code != kerr.GroupIDNotFound.Code && code != kerr.NonEmptyGroup.Code:
		model.uncertain = append(model.uncertain, uncertainWrite{offset: -1, at: sentAt})
		o.coordinator = -1
	}
}

// joinAndCommit joins a group and commits an offset, then leaves or lets the session expire.
func (o *groupOwner) joinAndCommit(name string) {
	w := o.World
	model := o.model(name)
	m := &member{Client: o.Client, group: name, coordinator: o.coordinator, position: map[Partition]int64{}}
	if !m.join() {
		return
	}

	p := Partition{Topic: MainTopic, Number: 0}
	o.next++
	m.position[p] = o.next
	model.uncertain = append(model.uncertain, uncertainWrite{offset: o.next, at: w.Now})
	sentAt := w.Now
	if m.heartbeat() && m.commit(p) {
		model.offset = o.next
		model.at = sentAt
		model.pruneUncertain(w.Now)
	}

	if w.OneIn(2) {
		m.leave()
	}
}

// joinDuringDeletion races JoinGroup with DeleteGroups. Both must receive a response.
func (o *groupOwner) joinDuringDeletion(name string) {
	w := o.World
	g := o.model(name)
	g.uncertain = append(g.uncertain, uncertainWrite{offset: -1, at: w.Now})
	o.Send(o.coordinator, newDeleteGroupRequest(name))
	o.Wait(w.RandDuration(2 * time.Millisecond))

	m := &member{Client: o.Client, group: name, coordinator: o.coordinator, position: map[Partition]int64{}}
	if m.join() {
		m.leave()
	}
}

// commitWithExtremeSizes commits with boundary-size group names and metadata. Any result is
// allowed, but other groups must be unaffected.
func (o *groupOwner) commitWithExtremeSizes() {
	w := o.World
	if !w.OneIn(4) {
		return
	}

	nameBytes := []int{1, 249, 32_766, 32_767}[w.RandIntN(4)]
	metadataBytes := []int{0, 4096, 4097, 32_767}[w.RandIntN(4)]
	_, err := o.sendOffsetCommit(strings.Repeat("n", nameBytes), 1, metadataBytes)
	if err != nil {
		o.coordinator = -1
	}
}
