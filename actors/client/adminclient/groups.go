package adminclient

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// Group types.
const (
	ClassicGroup  = "classic"
	ConsumerGroup = "consumer" // KIP-848
	ShareGroup    = "share"    // KIP-932
	StreamsGroup  = "streams"  // KIP-1071
)

// ErrGroupNotFound reports that no describe API knows a group.
var ErrGroupNotFound = errors.New("group not found (run `troupe group list` to list groups)")

// Group describes a group of any type. The caller sets Name, DescribeAnyGroups sets the state and
// members, and LoadCommitted sets the offsets.
type Group struct {
	Name, State, Type, Assignor string
	Coordinator                 kadm.BrokerDetail
	Members                     []Member
	Epoch, AssignmentEpoch      *int32                                          // consumer groups only
	Topology                    *kmsg.StreamsGroupDescribeResponseGroupTopology // streams groups only
	Err                         error                                           // failure to describe the group

	Committed    kadm.OffsetResponses // start offsets for a share group
	ShareOffsets kadm.ShareOffsets
	CommittedErr error

	Skips []offsets.PartitionOffset // sorted by partition; see LoadCommittedAndSkips

	operations []kadm.ACLOperation // that the user may perform; empty if unknown
}

// Member is a member of a group of any type.
type Member struct {
	ID       string
	Instance *string
	Client   string
	Host     string // as reported, usually with a leading slash
	Assigned kadm.TopicsSet

	subscribed []string // omits the matches of a pattern; set in classic and consumer groups

	// The remaining fields are set only in consumer groups.
	Epoch   *int32
	Target  kadm.TopicsSet
	Classic *bool // uses the classic protocol; nil if unknown
}

// Address returns the member's host without the leading slash.
func (m Member) Address() string { return strings.TrimPrefix(m.Host, "/") }

// NumAssigned returns the number of partitions that are assigned to the member.
func (m Member) NumAssigned() (n int) {
	for _, partitions := range m.Assigned {
		n += len(partitions)
	}
	return n
}

// CoordinatorAddress returns the host:port of the group's coordinator.
func (g *Group) CoordinatorAddress() string {
	return net.JoinHostPort(g.Coordinator.Host, strconv.Itoa(int(g.Coordinator.Port)))
}

// DescribeAnyGroup returns the state and members of a group. On failure, the group has only a name.
func (cl Client) DescribeAnyGroup(ctx context.Context, name string) (*Group, error) {
	g := cl.DescribeNamedGroups(ctx, name)[0]
	return g, g.Err
}

// DescribeNamedGroups returns the state and members of each group, or its Err.
func (cl Client) DescribeNamedGroups(ctx context.Context, names ...string) []*Group {
	all := make([]*Group, len(names))
	for i, name := range names {
		all[i] = &Group{Name: name}
	}
	cl.DescribeAnyGroups(ctx, all...)
	return all
}

// DescribeAnyGroups sets the state and members of each group, or its Err.
func (cl Client) DescribeAnyGroups(ctx context.Context, all ...*Group) {
	cl.describeOnce(ctx, all)
	cl.retryConnectionFailures(ctx, all)

	for _, g := range all {
		if err := cl.reserve(g.assignmentProgressBytes()); err != nil {
			g.Members, g.Err = nil, err
		}
	}
}

// retryConnectionFailures describes the groups again whose coordinator was unreachable. The client's
// broker list can include a node that has stopped, and franz-go does not retry a failed connection
// to find or reach a coordinator. Metadata refreshes the list.
func (cl Client) retryConnectionFailures(ctx context.Context, all []*Group) {
	failed := slices.DeleteFunc(slices.Clone(all), func(g *Group) bool { return !isConnectionFailure(g.Err) })
	if len(failed) == 0 {
		return
	}

	refresh := kmsg.NewPtrMetadataRequest()
	refresh.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	if _, err := refresh.RequestWith(ctx, cl.Raw); err == nil {
		cl.describeOnce(ctx, failed)
	}
}

func isConnectionFailure(err error) bool {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	return ok && slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool {
		return !errors.As(s.Err, new(*kerr.Error))
	})
}

// describeOnce tries the describe API of each group type in sequence, because none finds the other
// types. The error of the classic API persists unless another API finds the group.
func (cl Client) describeOnce(ctx context.Context, all []*Group) {
	all = slices.Clone(all)
	for _, describe := range []describeFunc{
		cl.describeClassic, cl.describeConsumer, cl.describeShare, cl.describeStreams,
	} {
		if len(all) == 0 {
			return // An empty request would describe all groups.
		}

		err := describeAuthorized(ctx, describe, all)
		all = slices.DeleteFunc(all, func(g *Group) bool {
			return g.Err == nil || errors.Is(g.Err, kerr.CoordinatorNotAvailable)
		})

		// The rejected response may have described any of the remaining groups.
		if HasCause(err, ErrTooLarge) {
			for _, g := range all {
				g.Err = ErrTooLarge
			}
			return
		}
	}
}

// describeFunc describes the groups of one type.
type describeFunc func(context.Context, []*Group) error

// describeAuthorized calls describe, and sets the Err of each group that the user may not describe.
// kadm discards the rest of a response after an authorization error, and does not name the group,
// so the groups are split until it is found.
func describeAuthorized(ctx context.Context, describe describeFunc, all []*Group) error {
	err := describe(ctx, all)
	if !isDenied(err) {
		return err
	}
	if len(all) == 1 {
		all[0].Err = err
		return nil
	}

	half := len(all) / 2
	if err := describeAuthorized(ctx, describe, all[:half]); HasCause(err, ErrTooLarge) {
		return err
	}
	return describeAuthorized(ctx, describe, all[half:])
}

// isDenied reports whether kadm has failed a whole request because of an authorization error.
func isDenied(err error) bool { return errors.As(err, new(*kadm.AuthError)) }

func (cl Client) describeClassic(ctx context.Context, all []*Group) error {
	described, err := cl.DescribeGroups(ctx, groupNames(all)...)
	for _, g := range all {
		d, ok := described[g.Name]
		if !ok || d.Err != nil || d.State == "Dead" {
			g.Err = cmp.Or(d.Err, err)
			if g.Err == nil || errors.Is(g.Err, kerr.GroupIDNotFound) {
				g.Err = ErrGroupNotFound
			}
			continue
		}

		g.setDescription(ClassicGroup, d.State, d.Protocol, d.Coordinator)
		g.operations = d.AuthorizedOperations
		for _, m := range d.Members {
			assigned := kadm.TopicsSet{}
			if assignment, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range assignment.Topics {
					assigned.Add(t.Topic, t.Partitions...)
				}
			}
			added := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
			if join, ok := m.Join.AsConsumer(); ok {
				added.subscribed = join.Topics
			}
		}
	}
	return err
}

func (cl Client) describeConsumer(ctx context.Context, all []*Group) error {
	described, err := cl.DescribeConsumerGroups(ctx, groupNames(all)...)
	for _, g := range all {
		d, ok := described[g.Name]
		if !ok || d.Err != nil {
			continue
		}

		g.setDescription(ConsumerGroup, d.State, d.AssignorName, d.Coordinator)
		g.operations = d.AuthorizedOperations
		g.Epoch, g.AssignmentEpoch = &d.Epoch, &d.AssignmentEpoch
		for _, m := range d.Members {
			added := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, m.Assignment)
			added.subscribed = m.SubscribedTopics
			added.Epoch = &m.MemberEpoch
			added.Target = m.TargetAssignment
			if m.MemberType >= 0 {
				added.Classic = new(m.MemberType == 0)
			}
		}
	}
	return err
}

func (cl Client) describeShare(ctx context.Context, all []*Group) error {
	described, err := cl.DescribeShareGroups(ctx, groupNames(all)...)
	for _, g := range all {
		if d, ok := described[g.Name]; ok && d.Err == nil {
			g.setDescription(ShareGroup, d.GroupState, d.Assignor, d.Coordinator)
			g.operations = d.AuthorizedOperations
			for _, m := range d.Members {
				g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost, m.Assignment)
			}
		}
	}
	return err
}

func (cl Client) describeStreams(ctx context.Context, all []*Group) error {
	coordinators, _ := withCoordinatorRetry(ctx, cl,
		func(ctx context.Context, names []string) (kadm.FindCoordinatorResponses, error) {
			found := cl.FindGroupCoordinators(ctx, names...)
			return found, found.Error()
		}, groupNames(all))

	byNode := map[int32][]*Group{}
	for _, g := range all {
		if c, ok := coordinators[g.Name]; ok && c.Err == nil {
			byNode[c.NodeID] = append(byNode[c.NodeID], g)
		}
	}

	var errs []error
	for node, groups := range byNode {
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = groupNames(groups)
		r.IncludeAuthorizedOperations = true
		resp, err := cl.Raw.Broker(int(node)).RetriableRequest(ctx, r)
		if err != nil {
			errs = append(errs, err)
			continue
		}

		for _, d := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
			i := slices.Index(r.Groups, d.Group)
			if i < 0 || d.ErrorCode != 0 || d.Topology == nil {
				continue
			}
			if err := cl.reserve(countSourcePartitions(&d) * setEntryBytes); err != nil {
				groups[i].Err = err
				continue
			}

			c := coordinators[d.Group]
			groups[i].setStreamsDescription(&d, kadm.BrokerDetail{NodeID: node, Host: c.Host, Port: c.Port})
		}
	}
	return errors.Join(errs...)
}

// countSourcePartitions returns the number of assigned partitions. Each task has a partition in every
// source topic, so the size of the response does not bound this number.
func countSourcePartitions(d *kmsg.StreamsGroupDescribeResponseGroup) (n int64) {
	count := func(_ string, partitions ...int32) { n += int64(len(partitions)) }
	for i := range d.Members {
		topology.ForEachAssignedSource(d, &d.Members[i], count)
	}
	return n
}

func (g *Group) setStreamsDescription(d *kmsg.StreamsGroupDescribeResponseGroup, coordinator kadm.BrokerDetail) {
	g.setDescription(StreamsGroup, d.State, *cmp.Or(d.AssignorName, new("")), coordinator)
	g.operations = kadm.DecodeACLOperations(d.AuthorizedOperations)
	g.Topology = d.Topology
	for i := range d.Members {
		m := &d.Members[i]
		assigned := kadm.TopicsSet{}
		topology.ForEachAssignedSource(d, m, assigned.Add)
		g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
	}
}

func (g *Group) setDescription(kind, state, assignor string, coordinator kadm.BrokerDetail) {
	g.Type = kind
	g.State = state
	g.Assignor = assignor
	g.Coordinator = coordinator
	g.Members = nil
	g.Err = nil
}

func (g *Group) addMember(id string, instance *string, client, host string, assigned kadm.TopicsSet) *Member {
	g.Members = append(g.Members, Member{ID: id, Instance: instance, Client: client, Host: host, Assigned: assigned})
	return &g.Members[len(g.Members)-1]
}

func groupNames(all []*Group) (names []string) {
	for _, g := range all {
		names = append(names, g.Name)
	}
	return names
}

// LoadCommitted sets the Committed offsets or the CommittedErr of each described group, and returns
// the first error.
func (cl Client) LoadCommitted(ctx context.Context, all ...*Group) error {
	_, err := withCoordinatorRetry(ctx, cl, func(ctx context.Context, all []*Group) (struct{}, error) {
		isShare := func(g *Group) bool { return g.Type == ShareGroup }
		others := slices.DeleteFunc(slices.Clone(all), isShare)
		fetched := cl.FetchManyOffsets(ctx, groupNames(others)...)

		var shares kadm.DescribedShareGroupsOffsets
		var sharesErr error
		shareGroups := slices.DeleteFunc(slices.Clone(all), func(g *Group) bool { return !isShare(g) })
		if len(shareGroups) > 0 {
			shares, sharesErr = cl.Client.DescribeShareGroupOffsets(ctx, groupNames(shareGroups)...)
		}

		var first error
		for _, g := range all {
			if d, ok := shares[g.Name]; ok {
				g.Committed = shareStartOffsets(d)
				g.ShareOffsets = d.Offsets
				g.CommittedErr = d.Err
			} else if isShare(g) {
				g.CommittedErr = sharesErr
			} else {
				g.Committed, g.CommittedErr = fetched[g.Name].Fetched, fetched[g.Name].Err
			}

			if err := cl.reserve(g.committedProgressBytes()); err != nil {
				g.Committed, g.ShareOffsets, g.CommittedErr = nil, nil, err
			}
			first = cmp.Or(first, g.CommittedErr)
		}
		return struct{}{}, first
	}, all)
	return err
}

// shareStartOffsets converts a share group's start offsets, before which all records are complete,
// to committed offsets.
func shareStartOffsets(d kadm.DescribedShareGroupOffsets) kadm.OffsetResponses {
	committed := kadm.OffsetResponses{}
	for _, o := range d.Offsets.Sorted() {
		committed.Add(kadm.OffsetResponse{
			Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset, LeaderEpoch: -1},
			Err:    o.Err,
		})
	}
	return committed
}

// Progress is a group's position in one partition.
type Progress struct {
	Topic       string
	Partition   int32
	Committed   int64  // -1 if no offset is committed, or it could not be fetched
	LeaderEpoch int32  // of the committed offset; -1 if unknown
	Members     string // IDs of the assigned members; only a share group can have more than one
}

// Progress returns the sorted partitions that have a committed offset or are assigned to a member.
func (g *Group) Progress() (all []Progress) {
	members := map[string]map[int32][]string{}
	add := func(topic string, partition int32, ids ...string) {
		if members[topic] == nil {
			members[topic] = map[int32][]string{}
		}
		members[topic][partition] = append(members[topic][partition], ids...)
	}

	g.Committed.Each(func(o kadm.OffsetResponse) { add(o.Topic, o.Partition) })
	for _, m := range g.Members {
		m.Assigned.Each(func(topic string, partition int32) { add(topic, partition, m.ID) })
	}

	for _, topic := range slices.Sorted(maps.Keys(members)) {
		for _, partition := range slices.Sorted(maps.Keys(members[topic])) {
			p := Progress{
				Topic: topic, Partition: partition, Committed: -1, LeaderEpoch: -1,
				Members: strings.Join(members[topic][partition], ", "),
			}
			if o, ok := g.Committed.Lookup(topic, partition); ok && o.Err == nil && o.At >= 0 {
				p.Committed, p.LeaderEpoch = o.At, o.LeaderEpoch
			}
			all = append(all, p)
		}
	}
	return all
}
