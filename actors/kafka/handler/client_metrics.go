package handler

import (
	"net"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/protocol"
)

// getTelemetrySubscriptions tells a client which metrics of its own it is to send (KIP-714).
func getTelemetrySubscriptions(c *Call) {
	request := c.Body.(*kmsg.GetTelemetrySubscriptionsRequest)
	r := request.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	r.ClientInstanceID = request.ClientInstanceID
	if r.ClientInstanceID == ([16]byte{}) {
		r.ClientInstanceID = uuid.New()
	}
	wanted, err := c.Cluster.ClientMetrics().Get(c.Cluster.Runtime().Now(), c.Cluster.Image(), c.describes(r.ClientInstanceID), c.Connection.Closed)
	c.forgotten()
	if err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Answer(r)
		return
	}
	r.SubscriptionID, r.RequestedMetrics, r.PushIntervalMillis = wanted.ID, wanted.Metrics, int32(wanted.Interval.Milliseconds())
	// zstd, lz4, gzip, snappy: clients take the first that they have
	r.AcceptedCompressionTypes = []int8{4, 3, 1, 2}
	r.TelemetryMaxBytes, r.DeltaTemporality = int32(setting(c.Cluster, "telemetry.max.bytes")), true
	c.Answer(r)
}

// reservedInstances are ids that Kafka gives to nobody.
var reservedInstances = [][16]byte{{}, {15: 1}}

// pushTelemetry takes a client's metrics. They are looked through here, and handed on elsewhere.
func pushTelemetry(c *Call) {
	request := c.Body.(*kmsg.PushTelemetryRequest)
	r := request.ResponseKind().(*kmsg.PushTelemetryResponse)
	if slices.Contains(reservedInstances, request.ClientInstanceID) {
		r.ErrorCode = kerr.InvalidRequest.Code
		c.Answer(r)
		return
	}
	push := clientmetrics.Push{Wanted: request.SubscriptionID, Codec: request.CompressionType, Last: request.Terminating, Metrics: request.Metrics}
	err := c.Cluster.ClientMetrics().Push(c.Cluster.Runtime().Now(), c.Cluster.Image(), c.describes(request.ClientInstanceID), push,
		int(setting(c.Cluster, "telemetry.max.bytes")), c.Connection.Closed)
	c.forgotten()
	if err != nil {
		r.ErrorCode = err.Kafka.Code
	}
	c.Answer(r)
}

// describes says who the client is, as subscriptions and receivers of metrics want to know it.
func (c *Call) describes(id clientmetrics.InstanceID) *clientmetrics.Client {
	host, port, _ := net.SplitHostPort(c.Client.String())
	return &clientmetrics.Client{
		Instance: id, ID: protocol.Label(c.ClientID), SoftwareName: c.Connection.SoftwareName, SoftwareVersion: c.Connection.SoftwareVersion,
		Address: host, Port: port, Principal: c.From.Principal.String(),
	}
}

// tells marks connections of clients that tell of themselves.
const tells = "client metrics"

// forgotten has a client forgotten with its connection, which may have ended already.
func (c *Call) forgotten() {
	closed, keeper := c.Connection.Closed, c.Cluster.ClientMetrics()
	if ended(closed) {
		keeper.Leave(closed)
		return
	}
	if c.Connection.Values[tells] != nil {
		return
	}
	c.Connection.Values[tells] = true
	c.Go(func() {
		c.Cluster.Runtime().Wait(actors.Forever, closed)
		keeper.Leave(closed)
	})
}
