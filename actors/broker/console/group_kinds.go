package console

import (
	"cmp"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/topology"
)

const shareKind = "share"

// describe adds what the groups' coordinators know of them. Each kind has a request of its own, to
// which groups of other kinds are not there.
func describe(ctx context.Context, ask *asker, all []*group) {
	for _, of := range []func(context.Context, *asker, []*group) []*group{classicGroups, consumerGroups, shareGroups, streamsGroups} {
		if len(all) == 0 {
			return // which would be all
		}
		all = of(ctx, ask, all)
	}
}

var errNoGroup = notFound("there is no such group, or you may not know of it")

// classicGroups describes those that are, and returns the others. What is of no kind keeps the
// error that it is given here.
func classicGroups(ctx context.Context, ask *asker, all []*group) (others []*group) {
	known, err := ask.DescribeGroups(ctx, namesOf(all)...)
	for _, g := range all {
		d, ok := known[g.Name]
		if !ok || d.Err != nil || d.State == "Dead" {
			g.err = cmp.Or(d.Err, err, errNoGroup)
			others = append(others, g)
			continue
		}
		g.is("classic", d.State, d.Protocol, d.Coordinator.NodeID)
		for _, m := range d.Members {
			owned := kadm.TopicsSet{}
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range a.Topics {
					owned.Add(t.Topic, t.Partitions...)
				}
			}
			g.add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: *cmp.Or(m.InstanceID, new(string))}, owned)
		}
	}
	return others
}

// consumerGroups describes those whose coordinator assigns the partitions (KIP-848).
func consumerGroups(ctx context.Context, ask *asker, all []*group) (others []*group) {
	known, _ := ask.DescribeConsumerGroups(ctx, namesOf(all)...)
	for _, g := range all {
		d, ok := known[g.Name]
		if !ok || d.Err != nil {
			others = append(others, g)
			continue
		}
		g.is("consumer", d.State, d.AssignorName, d.Coordinator.NodeID)
		for _, m := range d.Members {
			g.add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: *cmp.Or(m.InstanceID, new(string))}, m.Assignment)
		}
	}
	return others
}

// shareGroups describes those that share records (KIP-932).
func shareGroups(ctx context.Context, ask *asker, all []*group) (others []*group) {
	known, _ := ask.DescribeShareGroups(ctx, namesOf(all)...)
	for _, g := range all {
		d, ok := known[g.Name]
		if !ok || d.Err != nil {
			others = append(others, g)
			continue
		}
		g.is(shareKind, d.GroupState, d.Assignor, d.Coordinator.NodeID)
		for _, m := range d.Members {
			g.add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, m.Assignment)
		}
	}
	return others
}

// streamsGroups describes the applications whose coordinator gives tasks to the members (KIP-1071).
func streamsGroups(ctx context.Context, ask *asker, all []*group) (others []*group) {
	known := map[string]*kmsg.StreamsGroupDescribeResponseGroup{}
	at := ask.FindGroupCoordinators(ctx, namesOf(all)...)
	asked := map[int32][]string{}
	for name, c := range at {
		if c.Err == nil {
			asked[c.NodeID] = append(asked[c.NodeID], name)
		}
	}
	for node, names := range asked {
		r := kmsg.NewPtrStreamsGroupDescribeRequest()
		r.Groups = names
		answer, err := ask.raw.Broker(int(node)).RetriableRequest(ctx, r)
		if err != nil {
			continue
		}
		groups := answer.(*kmsg.StreamsGroupDescribeResponse).Groups
		for i := range groups {
			known[groups[i].Group] = &groups[i]
		}
	}
	for _, g := range all {
		d := known[g.Name]
		if d == nil || d.ErrorCode != 0 || d.Topology == nil {
			others = append(others, g)
			continue
		}
		g.is("streams", d.State, *cmp.Or(d.AssignorName, new(string)), at[g.Name].NodeID)
		for i := range d.Members {
			m, reads := &d.Members[i], kadm.TopicsSet{}
			topology.Reads(d, m, reads.Add)
			g.add(member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Instance: *cmp.Or(m.InstanceID, new(string))}, reads)
		}
	}
	return others
}

func namesOf(all []*group) (names []string) {
	for _, g := range all {
		names = append(names, g.Name)
	}
	return names
}

// is notes what a group is, which is known by that.
func (g *group) is(kind, state, assignor string, coordinator int32) {
	g.Kind, g.State, g.Assignor, g.Coordinator, g.err = kind, state, assignor, coordinator, nil
}

func (g *group) add(m member, owned kadm.TopicsSet) {
	if g.owners == nil {
		g.owners = map[place]string{}
	}
	owned.Each(func(topic string, partition int32) {
		m.Owns++
		at := place{topic, partition}
		if other := g.owners[at]; other != "" { // members of a share group read together
			g.owners[at] = other + ", " + m.ID
		} else {
			g.owners[at] = m.ID
		}
	})
	m.Host = strings.TrimPrefix(m.Host, "/")
	g.Members = append(g.Members, m)
}

// committed is how far groups have read; those that share records, up to where all are done with.
func committed(ctx context.Context, ask *asker, all []*group) kadm.FetchOffsetsResponses {
	var shares, others []string
	for _, g := range all {
		if g.Kind == shareKind {
			shares = append(shares, g.Name)
		} else {
			others = append(others, g.Name)
		}
	}
	found := kadm.FetchOffsetsResponses{}
	if len(others) > 0 {
		found = ask.FetchManyOffsets(ctx, others...)
	}
	if len(shares) == 0 {
		return found
	}
	known, err := ask.DescribeShareGroupOffsets(ctx, shares...)
	for _, name := range shares {
		d, ok := known[name]
		if !ok {
			d.Err = err
		}
		one := kadm.FetchOffsetsResponse{Group: name, Fetched: kadm.OffsetResponses{}, Err: d.Err}
		d.Offsets.Each(func(o kadm.ShareOffset) {
			one.Fetched.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset}, Err: o.Err})
		})
		found[name] = one
	}
	return found
}

// move has a group read on from somewhere else.
func (g *group) move(ctx context.Context, ask *asker, to kadm.Offsets) error {
	if g.Kind != shareKind {
		return ask.CommitAllOffsets(ctx, g.Name, to)
	}
	done, err := ask.AlterShareGroupOffsets(ctx, g.Name, to)
	return cmp.Or(err, done.Error())
}
