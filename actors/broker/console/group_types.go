package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/topology"
)

const shareKind = "share"

// describeGroups fills in the state and members of the groups. Each group type has its own API,
// which does not find other types, so it tries the APIs in sequence.
func describeGroups(ctx context.Context, client *userClient, all []*group) {
	describeGroupsOnce(ctx, client, all)
	// The client's broker list can include a node that has stopped since the previous page, and franz-go
	// does not retry a failed connection to find or reach a coordinator. Metadata refreshes the list.
	failed := slices.DeleteFunc(slices.Clone(all), func(g *group) bool { return !isConnectionFailure(g.err) })
	if len(failed) == 0 {
		return
	}
	refresh := kmsg.NewPtrMetadataRequest()
	refresh.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	if _, err := refresh.RequestWith(ctx, client.raw); err == nil {
		describeGroupsOnce(ctx, client, failed)
	}
}

func isConnectionFailure(err error) bool {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	return ok && slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool {
		return !errors.As(s.Err, new(*kerr.Error))
	})
}

func describeGroupsOnce(ctx context.Context, client *userClient, all []*group) {
	for _, describeType := range []func(context.Context, *userClient, []*group) []*group{
		describeClassicGroups, describeConsumerGroups, describeShareGroups, describeStreamsGroups,
	} {
		if len(all) == 0 {
			return // an empty request would describe all groups
		}
		all = describeType(ctx, client, all)
	}
}

var errNoGroup = notFound("group does not exist or you are not authorized to describe it")

// describeClassicGroups describes the classic groups and returns the remaining groups. It sets
// their error, which persists unless another API finds them.
func describeClassicGroups(ctx context.Context, client *userClient, all []*group) (remaining []*group) {
	described, err := client.DescribeGroups(ctx, groupNames(all)...)
	for _, g := range all {
		d, ok := described[g.Name]
		if !ok || d.Err != nil || d.State == "Dead" {
			g.err = cmp.Or(d.Err, err, errNoGroup)
			remaining = append(remaining, g)
			continue
		}
		g.setDescription("classic", d.State, d.Protocol, d.Coordinator.NodeID)
		for _, m := range d.Members {
			owned := kadm.TopicsSet{}
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range a.Topics {
					owned.Add(t.Topic, t.Partitions...)
				}
			}
			g.addMember(member{
				ID:       m.MemberID,
				Client:   m.ClientID,
				Host:     m.ClientHost,
				Instance: *cmp.Or(m.InstanceID, new(string)),
			}, owned)
		}
	}
	return remaining
}

// describeConsumerGroups describes the KIP-848 consumer groups and returns the remaining groups.
func describeConsumerGroups(ctx context.Context, client *userClient, all []*group) (remaining []*group) {
	described, _ := client.DescribeConsumerGroups(ctx, groupNames(all)...)
	for _, g := range all {
		d, ok := described[g.Name]
		if !ok || d.Err != nil {
			remaining = append(remaining, g)
			continue
		}
		g.setDescription("consumer", d.State, d.AssignorName, d.Coordinator.NodeID)
		for _, m := range d.Members {
			g.addMember(member{
				ID:       m.MemberID,
				Client:   m.ClientID,
				Host:     m.ClientHost,
				Instance: *cmp.Or(m.InstanceID, new(string)),
			}, m.Assignment)
		}
	}
	return remaining
}

// describeShareGroups describes the share groups (KIP-932) and returns the remaining groups.
func describeShareGroups(ctx context.Context, client *userClient, all []*group) (remaining []*group) {
	described, _ := client.DescribeShareGroups(ctx, groupNames(all)...)
	for _, g := range all {
		d, ok := described[g.Name]
		if !ok || d.Err != nil {
			remaining = append(remaining, g)
			continue
		}
		g.setDescription(shareKind, d.GroupState, d.Assignor, d.Coordinator.NodeID)
		for _, m := range d.Members {
			g.addMember(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, m.Assignment)
		}
	}
	return remaining
}

// describeStreamsGroups describes the streams groups (KIP-1071) and returns the remaining groups.
func describeStreamsGroups(ctx context.Context, client *userClient, all []*group) (remaining []*group) {
	described := map[string]*kmsg.StreamsGroupDescribeResponseGroup{}
	coordinators := client.FindGroupCoordinators(ctx, groupNames(all)...)
	namesByNode := map[int32][]string{}
	for name, c := range coordinators {
		if c.Err == nil {
			namesByNode[c.NodeID] = append(namesByNode[c.NodeID], name)
		}
	}
	for node, names := range namesByNode {
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = names
		resp, err := client.raw.Broker(int(node)).RetriableRequest(ctx, r)
		if err != nil {
			continue
		}
		groups := resp.(*kmsg.StreamsGroupDescribeResponse).Groups
		for i := range groups {
			described[groups[i].Group] = &groups[i]
		}
	}
	for _, g := range all {
		d := described[g.Name]
		if d == nil || d.ErrorCode != 0 || d.Topology == nil {
			remaining = append(remaining, g)
			continue
		}
		g.setDescription("streams", d.State, *cmp.Or(d.AssignorName, new(string)), coordinators[g.Name].NodeID)
		for i := range d.Members {
			m, reads := &d.Members[i], kadm.TopicsSet{}
			topology.ForEachAssignedSource(d, m, reads.Add)
			g.addMember(member{
				ID:       m.MemberID,
				Client:   m.ClientID,
				Host:     m.ClientHost,
				Instance: *cmp.Or(m.InstanceID, new(string)),
			}, reads)
		}
	}
	return remaining
}

func groupNames(all []*group) (names []string) {
	for _, g := range all {
		names = append(names, g.Name)
	}
	return names
}

// setDescription stores a successful describe result and clears g.err.
func (g *group) setDescription(kind, state, assignor string, coordinator int32) {
	g.Kind, g.State, g.Assignor, g.Coordinator, g.err = kind, state, assignor, coordinator, nil
}

func (g *group) addMember(m member, owned kadm.TopicsSet) {
	if g.owners == nil {
		g.owners = map[topicPartition]string{}
	}
	owned.Each(func(topic string, partition int32) {
		m.AssignedPartitions++
		tp := topicPartition{topic, partition}
		if other := g.owners[tp]; other != "" { // share group members can have the same partition
			g.owners[tp] = other + ", " + m.ID
		} else {
			g.owners[tp] = m.ID
		}
	})
	m.Host = strings.TrimPrefix(m.Host, "/")
	g.Members = append(g.Members, m)
}

// fetchCommittedOffsets returns the groups' committed offsets or, for share groups, their start
// offsets.
func fetchCommittedOffsets(ctx context.Context, client *userClient, all []*group) kadm.FetchOffsetsResponses {
	var shares, remaining []string
	for _, g := range all {
		if g.Kind == shareKind {
			shares = append(shares, g.Name)
		} else {
			remaining = append(remaining, g.Name)
		}
	}
	found := kadm.FetchOffsetsResponses{}
	if len(remaining) > 0 {
		found = client.FetchManyOffsets(ctx, remaining...)
	}
	if len(shares) == 0 {
		return found
	}
	described, err := client.DescribeShareGroupOffsets(ctx, shares...)
	for _, name := range shares {
		d, ok := described[name]
		if !ok {
			d.Err = err
		}
		result := kadm.FetchOffsetsResponse{Group: name, Fetched: kadm.OffsetResponses{}, Err: d.Err}
		d.Offsets.Each(func(o kadm.ShareOffset) {
			result.Fetched.Add(kadm.OffsetResponse{
				Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset},
				Err:    o.Err,
			})
		})
		found[name] = result
	}
	return found
}

// resetOffsets sets the offsets from which the group resumes consuming.
func (g *group) resetOffsets(ctx context.Context, client *userClient, offsets kadm.Offsets) error {
	if g.Kind != shareKind {
		return client.CommitAllOffsets(ctx, g.Name, offsets)
	}
	done, err := client.AlterShareGroupOffsets(ctx, g.Name, offsets)
	return cmp.Or(err, done.Error())
}
