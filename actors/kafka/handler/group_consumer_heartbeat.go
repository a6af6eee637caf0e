package handler

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  members make their own ids (KIP-1082); regular expressions

// errClassicOnly is for clusters whose earlier builds could not read what consumer groups write.
var errClassicOnly = protocol.Errorf(kerr.UnsupportedVersion, "The consumer group protocol is not enabled: the cluster works at a level of %s below %d. "+
	"Raise it once every node runs this build, or set group.protocol=classic.", metadata.ClusterVersion, metadata.LevelExtended)

// consumerGroupHeartbeat keeps a member in its group and tells it what it is to read (KIP-848).
func consumerGroupHeartbeat(c *Call, seen *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Answer(r)
	}
	image := c.Cluster.Image()
	switch {
	case !image.AtLevelExtended():
		reject(errClassicOnly)
		return
	case c.may(authz.Read, authz.Group, request.Group) && slices.ContainsFunc(request.SubscribedTopicNames, func(name string) bool {
		return !c.decide(authz.Describe, authz.Topic, name)
	}):
		reject(errTopicDenied)
		return
	}
	at := c.Group(request.Group, authz.Read)
	c.attend(attendee{at, request.MemberID, GroupSetting(c.Cluster, request.Group, "consumer.heartbeat.interval.ms")})
	(&beat{Call: c, at: at, seen: seen, line: c.beats(), refuse: reject}).begin()
}

// beat is a heartbeat on its way to its coordinator.
type beat struct {
	*Call
	at     Coordinated
	seen   *coordinator.TopicTracker
	line   *beats
	refuse func(*protocol.Error)

	image *metadata.Image // what topics are to be looked for in; nil if there is no need
	found *member.Found   // which, once that is done
}

// begin gives a heartbeat to its coordinator. If topics have to be looked for first, that is done
// before the coordinator is asked again.
func (b *beat) begin() {
	b.at.Do(func(now int64, core *group.Coordinator) {
		if b.line.busy() || !b.taken(now, core) {
			b.line.add(b)
		}
	}, b.refuse)
}

// taken has the coordinator take a heartbeat, unless topics have to be looked for. It goes by the
// newest image: what others read is not to be decided by one that they have seen the next of.
func (b *beat) taken(now int64, core *group.Coordinator) bool {
	request, image := b.Body.(*kmsg.ConsumerGroupHeartbeatRequest), b.Cluster.Image()
	around := surroundingsBy(image, b.Call, b.seen, request.Group)
	around.Found = b.found
	if regex := core.Consumer.Seeks(now, request, around); regex != "" {
		b.image, b.found = image, &member.Found{Regex: regex, Version: around.Version, Rights: around.Rights}
		return false
	}
	core.Consumer.Heartbeat(now, b.client(), request, around, b.Answer)
	return true
}

// errGone is told to nobody.
var errGone = protocol.Errorf(kerr.NetworkException, "the connection is gone")

// finish has topics looked for until the coordinator takes a heartbeat. Who is gone meanwhile can
// leave, but not join: nobody would miss it for a whole session.
func (b *beat) finish() {
	leaves := b.Body.(*kmsg.ConsumerGroupHeartbeatRequest).MemberEpoch < 0
	for over := false; !over; {
		b.search()
		actors.AwaitAll(b.Cluster.Runtime(), func(done func()) {
			reject := func(err *protocol.Error) {
				over = true
				b.refuse(err)
				done()
			}
			b.at.Do(func(now int64, core *group.Coordinator) {
				if !leaves && ended(b.Connection.Closed) {
					reject(errGone)
					return
				}
				over = b.taken(now, core)
				done()
			}, reject)
		})
	}
}

func (b *beat) search() {
	if b.image == nil {
		return
	}
	what := coordinator.TopicQuery{Image: b.image, Regex: b.found.Regex, Client: b.From}
	b.found.Topics = b.seen.Search(b.Cluster.Runtime(), what, b.Connection.Closed, func(name string) bool {
		return b.may(authz.Describe, authz.Topic, name)
	})
}

// beats are the heartbeats of a connection for which topics are looked for, and those behind
// them. They are taken one after the other: a leave must not overtake the join before it. Nobody
// waits longer for that, as answers leave in this order anyway.
type beats struct {
	mu  sync.Mutex
	all []*beat // the first is under way
}

// beatsMark is where a connection has them.
const beatsMark = "beats"

// beats is called on the connection's reader goroutine.
func (c *Call) beats() *beats {
	line, known := c.Connection.Values[beatsMark].(*beats)
	if !known {
		line = new(beats)
		c.Connection.Values[beatsMark] = line
	}
	return line
}

func (l *beats) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all) > 0
}

func (l *beats) add(b *beat) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all = append(l.all, b); len(l.all) > 1 {
		return
	}
	b.Go(func() {
		for ; b != nil; b = l.next() {
			b.finish()
		}
	})
}

// next returns the heartbeat behind the one that is over, nil if there is none.
func (l *beats) next() *beat {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all = slices.Delete(l.all, 0, 1); len(l.all) == 0 {
		return nil
	}
	return l.all[0]
}

// attendee is a member that was heard by a connection.
type attendee struct {
	at         Coordinated
	member     string
	intervalMS int64 // how often it comes
}

// attendeeMark is where a connection has the last one. Clients have a connection for each.
const attendeeMark = "member"

// attend has a member's coordinator know when the connection is gone by which it is heard: a
// process that dies closes its connections, long before its session ends. It is called on the
// connection's reader goroutine.
func (c *Call) attend(who attendee) {
	if (member.Sender{Group: who.at.id, ID: who.member, Unnamed: true}).Refused() != nil {
		return // no group has it, and its names may be as long as a request
	}
	last, watched := c.Connection.Values[attendeeMark].(*atomic.Pointer[attendee])
	if watched {
		if was := last.Load(); was.at.id != who.at.id || was.member != who.member || was.intervalMS != who.intervalMS {
			last.Store(&who)
		}
		return
	}
	last = new(atomic.Pointer[attendee])
	last.Store(&who)
	c.Connection.Values[attendeeMark] = last
	runtime, connection := c.Cluster.Runtime(), c.Connection
	runtime.Go(func() {
		runtime.Wait(actors.Forever, connection.Closed)
		last.Load().lost(connection.ID)
	})
}

// lost tells the coordinator, if it is still on this node: any other has not heard the member here.
func (a *attendee) lost(connection uint64) {
	a.at.Do(func(now int64, core *group.Coordinator) {
		core.Consumer.Lost(now, a.at.id, a.member, connection, a.intervalMS)
	}, func(*protocol.Error) {})
}

// surroundings are what a group's coordinator is told of the cluster, if it asks.
func surroundings(c *Call, seen *coordinator.TopicTracker, id string) func() member.Surroundings {
	return func() member.Surroundings { return surroundingsBy(c.Cluster.Image(), c, seen, id) }
}

func surroundingsBy(image *metadata.Image, c *Call, seen *coordinator.TopicTracker, id string) member.Surroundings {
	around := member.Surroundings{
		Version: seen.Version(image),
		// of members who may know more than this client
		Topics:              anyTopics(image),
		Visible:             func() []string { return c.TopicsOf(image, authz.Describe) },
		SessionTimeoutMS:    GroupSetting(c.Cluster, id, "consumer.session.timeout.ms"),
		HeartbeatIntervalMS: GroupSetting(c.Cluster, id, "consumer.heartbeat.interval.ms"),
	}
	if rules, on := c.Cluster.Authorizer().(*authz.Rules); on {
		around.Rights = member.Rights(rules.Edition(c.From.Principal))
	}
	return around
}
