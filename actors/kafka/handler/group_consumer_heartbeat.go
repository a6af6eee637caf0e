package handler

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  client-generated member IDs (KIP-1082); regex subscriptions

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat (KIP-848). It renews the member's session
// and returns its assignment.
func consumerGroupHeartbeat(c *Call, tracker *coordinator.TopicTracker) {
	request := c.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	if !c.isGroupProtocolEnabled("consumer") {
		r := request.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		r.ErrorCode = kerr.UnsupportedVersion.Code
		c.Respond(r)
		return
	}

	reject := func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	}
	isDenied := func(name string) bool { return !c.authorize(authz.Describe, authz.Topic, name) }

	// If the group is denied, the topics are not checked, so that the group's error takes
	// precedence.
	canReadGroup := c.isAllowed(authz.Read, authz.Group, request.Group)
	if canReadGroup && slices.ContainsFunc(request.SubscribedTopicNames, isDenied) {
		reject(errTopicDenied)
		return
	}

	handle := c.Group(request.Group, authz.Read)
	c.trackMemberConnection(connectedMember{
		group:      handle,
		member:     request.MemberID,
		intervalMS: GroupSetting(c.Cluster, request.Group, "consumer.heartbeat.interval.ms"),
	})

	pending := &pendingHeartbeat{Call: c, group: handle, tracker: tracker, reject: reject}
	pending.submit()
}

// pendingHeartbeat is a ConsumerGroupHeartbeat request that the coordinator has not yet applied.
type pendingHeartbeat struct {
	*Call
	group   GroupHandle
	tracker *coordinator.TopicTracker
	reject  func(*protocol.Error)

	image *metadata.Image     // image to match the regex against
	found *member.RegexResult // the regex and, after resolveRegex, its matching topics
}

// errConnectionClosed completes a request whose client has disconnected. No client receives it.
var errConnectionClosed = protocol.Errorf(kerr.NetworkException, "connection closed")

// submit sends the heartbeat to its coordinator. If its regex must be resolved first, it does so on
// another goroutine and submits the heartbeat again.
func (h *pendingHeartbeat) submit() {
	h.group.Do(func(now int64, coord *group.Coordinator) {
		// A client that disconnected during the resolution must not join, because its absence would
		// go undetected for a full session timeout.
		if h.found != nil && isClosed(h.Connection.Closed) {
			h.reject(errConnectionClosed)
			return
		}

		if !h.tryApply(now, coord) {
			h.Go(func() {
				h.resolveRegex()
				h.submit()
			})
		}
	}, h.reject)
}

// tryApply applies the heartbeat, or returns false if its regex must be resolved first. It uses the
// latest image, so that assignments are never computed from metadata older than other members have
// seen.
func (h *pendingHeartbeat) tryApply(now int64, coord *group.Coordinator) bool {
	request := h.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	image := h.Cluster.Image()
	env := newGroupEnv(image, h.Call, h.tracker, request.Group)
	env.RegexResult = h.found
	if regex := coord.Consumer.RegexToResolve(now, request, env); regex != "" {
		h.image = image
		h.found = &member.RegexResult{Regex: regex, Version: env.Version, ACLVersion: env.ACLVersion}
		return false
	}

	coord.Consumer.Heartbeat(now, h.groupClient(), request, env, func(r kmsg.Response) {
		out := r.(*kmsg.ConsumerGroupHeartbeatResponse)
		out.ErrorCode = h.memberErrorCode(request.Group, request.MemberEpoch, out.ErrorCode)
		h.Respond(out)
	})
	return true
}

func (h *pendingHeartbeat) resolveRegex() {
	query := coordinator.TopicQuery{Image: h.image, Regex: h.found.Regex, Client: h.From}
	h.found.Topics = h.tracker.Search(h.Cluster.Runtime(), query, h.Connection.Closed, func(name string) bool {
		return h.isAllowed(authz.Describe, authz.Topic, name)
	})
}

// connectedMember identifies the group member that last sent a heartbeat on a connection.
type connectedMember struct {
	group      GroupHandle
	member     string
	intervalMS int64 // heartbeat interval
}

// connectedMemberKey is the key of the connectedMember in Connection.Values. One entry suffices,
// because clients use a separate connection per member.
const connectedMemberKey = "member"

// trackMemberConnection notifies the member's coordinator when this connection closes. This detects
// a crashed client long before its session times out. It must run on the connection's reader
// goroutine.
func (c *Call) trackMemberConnection(m connectedMember) {
	identity := member.Identity{Group: m.group.id, ID: m.member, AllowEmptyID: true}
	if identity.Validate() != nil {
		return // Invalid IDs match no member and may be too large to retain.
	}

	last, watched := c.Connection.Values[connectedMemberKey].(*atomic.Pointer[connectedMember])
	if watched {
		previous := last.Load()
		sameMember := previous.group.id == m.group.id && previous.member == m.member
		if !sameMember || previous.intervalMS != m.intervalMS {
			last.Store(&m)
		}
		return
	}

	last = new(atomic.Pointer[connectedMember])
	last.Store(&m)
	c.Connection.Values[connectedMemberKey] = last

	runtime := c.Cluster.Runtime()
	connection := c.Connection
	runtime.Go(func() {
		runtime.Wait(actors.Forever, connection.Closed)
		last.Load().notifyDisconnected(connection.ID)
	})
}

// notifyDisconnected reports the closed connection to the coordinator, if it is still local. A
// coordinator on another node has received no heartbeats on this connection.
func (m *connectedMember) notifyDisconnected(connection uint64) {
	m.group.Do(func(now int64, coord *group.Coordinator) {
		coord.Consumer.OnDisconnect(now, m.group.id, m.member, connection, m.intervalMS)
	}, func(*protocol.Error) {})
}

// lazyGroupEnv returns a function that provides the coordinator with the current topics,
// permissions and group settings on demand.
func lazyGroupEnv(c *Call, tracker *coordinator.TopicTracker, id string) func() member.RequestContext {
	return func() member.RequestContext { return newGroupEnv(c.Cluster.Image(), c, tracker, id) }
}

func newGroupEnv(image *metadata.Image, c *Call, tracker *coordinator.TopicTracker, id string) member.RequestContext {
	env := member.RequestContext{
		Version: tracker.Version(image),
		// Unfiltered, because other members may have more permissions than this client.
		Topics:              uncheckedTopicLookup(image),
		AuthorizedTopics:    func() []string { return c.AuthorizedTopicNames(image, authz.Describe) },
		SessionTimeoutMS:    GroupSetting(c.Cluster, id, "consumer.session.timeout.ms"),
		HeartbeatIntervalMS: GroupSetting(c.Cluster, id, "consumer.heartbeat.interval.ms"),
	}
	if rules, on := c.Cluster.Authorizer().(*authz.Rules); on {
		env.ACLVersion = member.ACLVersion(rules.Version(c.From))
	}
	return env
}

func (c *Call) isGroupProtocolEnabled(name string) bool {
	return slices.Contains(c.Cluster.Setting(configdef.RebalanceProtocols).List(), name)
}
