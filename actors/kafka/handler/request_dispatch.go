package handler

import (
	"log/slog"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/logthrottle"
	"github.com/troupe-mq/troupe/protocol"
)

// Table dispatches a node's Kafka requests to their handlers. It implements server.Handler.
type Table struct {
	cluster       Cluster
	log           *slog.Logger
	repeats       logthrottle.Keyed
	commits       commitSeries
	failures      failureTracker
	listings      listingQueues
	sessions      *fetchSessions
	groups        Groups
	txns          Transactions
	shares        Shares
	shareSessions *shareSessions
	topics        coordinator.TopicTracker
	handlers      map[int16]boundAPI
	versions      []kmsg.ApiVersionsResponseApiKey
}

// boundAPI is an API with its handler function for one Table.
type boundAPI struct {
	*API
	handle func(*Call)
}

var _ server.Handler = (*Table)(nil)

// NewTable creates a node's dispatch table. groups and txns provide the group and transaction
// coordinators, and shares provides the share partitions.
func NewTable(c Cluster, groups Groups, txns Transactions, shares Shares, log *slog.Logger) *Table {
	t := &Table{
		cluster:  c,
		log:      log,
		groups:   groups,
		txns:     txns,
		shares:   shares,
		handlers: make(map[int16]boundAPI, len(apis)),
	}

	maxFetchSessions := func() int {
		return fetchSessionSlots(intSetting(c, "max.incremental.fetch.session.cache.slots"), c.SessionBytes())
	}
	maxShareSessions := func() int { return int(intSetting(c, "group.share.max.share.sessions")) }
	now := func() time.Time { return c.Runtime().Now() }
	t.sessions = newFetchSessions(maxFetchSessions, c.SessionBytes, now, c.InFlight())
	t.shareSessions = newShareSessions(shares, maxShareSessions, c.SessionBytes, c.InFlight())

	for i := range apis {
		a := &apis[i]
		t.handlers[int16(a.Key)] = boundAPI{API: a, handle: a.bind(t)}
		if a.RequiresMetricsReceiver && !c.ClientMetrics().HasReceiver() {
			continue
		}

		advertised := kmsg.NewApiVersionsResponseApiKey()
		advertised.ApiKey = int16(a.Key)
		advertised.MinVersion = a.MinAdvertisedVersion()
		advertised.MaxVersion = a.Max
		t.versions = append(t.versions, advertised)
	}
	return t
}

// Supports implements server.Handler.
func (t *Table) Supports(key, version int16) bool {
	h, ok := t.handlers[key]
	return ok && version >= h.Min && version <= h.Max
}

// IsLongPoll implements server.Handler.
func (t *Table) IsLongPoll(key int16) bool {
	return t.handlers[key].API != nil && t.handlers[key].API.LongPoll
}

// Handle implements server.Handler.
func (t *Table) Handle(r *server.Request, p *server.Pending) {
	c := &Call{
		Request:      r,
		Cluster:      t.cluster,
		groups:       t.groups,
		transactions: t.txns,
		shares:       t.shares,
		log:          t.log,
		repeats:      &t.repeats,
		commits:      &t.commits,
		failures:     &t.failures,
		pending:      p,
	}
	handle := t.handlers[r.Body.Key()].handle

	// Quotas do not apply before authentication. Otherwise all connecting clients would share one
	// user's quota and throttle each other.
	if q := t.cluster.Image().Quotas; q != nil && r.Connection.Session.IsAuthenticated() {
		c.handleWithQuotas(q, handle)
		return
	}
	handle(c)
}

// Versions implements server.Handler.
func (t *Table) Versions() kmsg.Response {
	r := kmsg.NewPtrApiVersionsResponse()
	r.ErrorCode = kerr.UnsupportedVersion.Code
	r.ApiKeys = t.versions
	return r
}

// apiVersions handles ApiVersions (KIP-35, KIP-511). It returns the supported API versions and
// features.
func (t *Table) apiVersions(c *Call) {
	request := c.Body.(*kmsg.ApiVersionsRequest)
	r := request.ResponseKind().(*kmsg.ApiVersionsResponse)

	aborted := c.Connection.Session.AbortExchange()
	if aborted {
		r.ErrorCode = kerr.IllegalSaslState.Code
		c.Respond(r)
		return
	}

	validSoftware := softwareNamePattern.MatchString(request.ClientSoftwareName) &&
		softwareNamePattern.MatchString(request.ClientSoftwareVersion)
	if request.Version >= 3 && !validSoftware {
		r.ErrorCode = kerr.InvalidRequest.Code
		c.Respond(r)
		return
	}

	if err := checkRequestRouting(request, c.Cluster); err != nil {
		r.ErrorCode = err.Code
		c.Respond(r)
		return
	}

	// Truncate both values: Kafka sets no length limit, and they are retained until the connection
	// closes.
	c.Connection.SoftwareName = protocol.SanitizeLabel(request.ClientSoftwareName)
	c.Connection.SoftwareVersion = protocol.SanitizeLabel(request.ClientSoftwareVersion)

	r.ApiKeys = t.versions
	addFeatures(r, c.Cluster.Image())
	c.Respond(r)
}

// checkRequestRouting returns REBOOTSTRAP_REQUIRED if the client expected a different node or
// cluster (KIP-1242), which can happen with a load balancer or a reused address. A request must
// specify both IDs or neither.
func checkRequestRouting(request *kmsg.ApiVersionsRequest, c Cluster) *kerr.Error {
	hasNodeID := request.NodeID != -1
	hasClusterID := request.ClusterID != nil
	switch {
	case request.Version < 5 || (!hasClusterID && !hasNodeID):
		return nil
	case !hasClusterID || !hasNodeID:
		return kerr.InvalidRequest
	case *request.ClusterID != c.Image().ClusterID || request.NodeID != int32(c.Self()):
		return kerr.RebootstrapRequired
	}
	return nil
}

// softwareNamePattern is Kafka's pattern for the name and version of a client's software.
var softwareNamePattern = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)
