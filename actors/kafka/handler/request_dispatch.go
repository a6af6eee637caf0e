package handler

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
)

// Table is the APIs of a node; it implements server.Handler.
type Table struct {
	cluster  Cluster
	log      *slog.Logger
	ids      *producerIDs
	sessions *fetchSessions
	groups   Groups
	txns     Transactions
	shares   Shares
	sharing  *shareSessions
	topics   coordinator.TopicTracker
	handlers map[int16]handler
	versions []kmsg.ApiVersionsResponseApiKey
}

// handler is a row of the table at work.
type handler struct {
	*API
	handle func(*Call)
}

var _ server.Handler = (*Table)(nil)

// NewTable makes the table of a node. groups coordinates the consumer groups, txns the
// transactions, shares has the share partitions.
func NewTable(c Cluster, groups Groups, txns Transactions, shares Shares, log *slog.Logger) *Table {
	t := &Table{cluster: c, log: log, ids: newProducerIDs(c), groups: groups, txns: txns, shares: shares, handlers: make(map[int16]handler, len(apis))}
	t.sessions = newFetchSessions(
		func() int { return int(setting(c, "max.incremental.fetch.session.cache.slots")) }, c.SessionBytes, func() time.Time { return c.Runtime().Now() }, c.InFlight())
	t.sharing = newShareSessions(shares, func() int { return int(setting(c, "group.share.max.share.sessions")) }, c.SessionBytes, c.InFlight())
	for i := range apis {
		a := &apis[i]
		t.handlers[int16(a.Key)] = handler{a, a.bind(t)}
		if a.Receiver && !c.ClientMetrics().Receives() {
			continue
		}
		advertised := kmsg.NewApiVersionsResponseApiKey()
		advertised.ApiKey, advertised.MinVersion, advertised.MaxVersion = int16(a.Key), a.Advertised(), a.Max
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
	return t.handlers[key].API != nil && t.handlers[key].API.Waits
}

// Handle implements server.Handler.
func (t *Table) Handle(r *server.Request, p *server.Pending) {
	c, handle := &Call{Request: r, Cluster: t.cluster, groups: t.groups, transactions: t.txns, shares: t.shares, log: t.log, pending: p}, t.handlers[r.Body.Key()].handle
	// Who has not logged in has no quota: all of them would share that of one user, and wait for it.
	if q := t.cluster.Image().Quotas; q != nil && r.Connection.Session.Known() {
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

// apiVersions answers which APIs are spoken (KIP-35, KIP-511).
func (t *Table) apiVersions(c *Call) {
	request := c.Body.(*kmsg.ApiVersionsRequest)
	r := request.ResponseKind().(*kmsg.ApiVersionsResponse)
	if request.Version >= 3 && !(legalSoftware(request.ClientSoftwareName) && legalSoftware(request.ClientSoftwareVersion)) {
		r.ErrorCode = kerr.InvalidRequest.Code
		c.Answer(r)
		return
	}
	if err := misrouted(request, c.Cluster); err != nil {
		r.ErrorCode = err.Code
		c.Answer(r)
		return
	}
	// Kafka bounds neither; they stay in memory for as long as the connection is open
	c.Connection.SoftwareName, c.Connection.SoftwareVersion = protocol.SanitizeLabel(request.ClientSoftwareName), protocol.SanitizeLabel(request.ClientSoftwareVersion)
	r.ApiKeys = t.versions
	addFeatures(r, c.Cluster.Image())
	c.Answer(r)
}

// misrouted tells a client that believes itself to be at another node, or in another cluster, to
// bootstrap anew (KIP-1242): a load balancer or a reused address brought it here. It says both or
// nothing.
func misrouted(request *kmsg.ApiVersionsRequest, c Cluster) *kerr.Error {
	says := request.NodeID != -1
	switch {
	case request.Version < 5 || request.ClusterID == nil && !says:
		return nil
	case request.ClusterID == nil || !says:
		return kerr.InvalidRequest
	case *request.ClusterID != c.Image().ClusterID || request.NodeID != int32(c.Self()):
		return kerr.RebootstrapRequired
	}
	return nil
}

// legalSoftware holds names to Kafka's pattern [a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?.
func legalSoftware(name string) bool {
	for i := range len(name) {
		b := name[i]
		letter := b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9'
		if !letter && (i == 0 || i == len(name)-1 || b != '-' && b != '.') {
			return false
		}
	}
	return name != ""
}
