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

// getTelemetrySubscriptions handles GetTelemetrySubscriptions (KIP-714). It returns the metrics
// that the client should push and the push interval.
func getTelemetrySubscriptions(c *Call) {
	request := c.Body.(*kmsg.GetTelemetrySubscriptionsRequest)
	r := request.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	r.ClientInstanceID = request.ClientInstanceID
	if r.ClientInstanceID == ([16]byte{}) {
		r.ClientInstanceID = uuid.New()
	}

	subscription, err := c.Cluster.ClientMetrics().Get(c.Cluster.Runtime().Now(), c.Cluster.Image(),
		c.telemetryClient(r.ClientInstanceID), c.Connection.Closed)
	c.removeTelemetryClientOnClose()
	if err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
		return
	}

	r.SubscriptionID = subscription.ID
	r.RequestedMetrics = subscription.Metrics
	r.PushIntervalMillis = int32(subscription.Interval.Milliseconds())

	// In order of preference: zstd, lz4, gzip, snappy. Clients use the first codec that they
	// support.
	r.AcceptedCompressionTypes = []int8{4, 3, 1, 2}
	r.TelemetryMaxBytes = int32(intSetting(c.Cluster, "telemetry.max.bytes"))
	r.DeltaTemporality = true
	c.Respond(r)
}

// reservedInstanceIDs are the client instance IDs that Kafka never assigns.
var reservedInstanceIDs = [][16]byte{{}, {15: 1}}

// pushTelemetry handles PushTelemetry (KIP-714). The metrics are validated synchronously and
// exported in the background.
func pushTelemetry(c *Call) {
	request := c.Body.(*kmsg.PushTelemetryRequest)
	r := request.ResponseKind().(*kmsg.PushTelemetryResponse)

	if slices.Contains(reservedInstanceIDs, request.ClientInstanceID) {
		r.ErrorCode = kerr.InvalidRequest.Code
		c.Respond(r)
		return
	}

	push := clientmetrics.Push{
		SubscriptionID: request.SubscriptionID,
		Codec:          request.CompressionType,
		Terminating:    request.Terminating,
		Metrics:        request.Metrics,
	}
	err := c.Cluster.ClientMetrics().Push(c.Cluster.Runtime().Now(), c.Cluster.Image(),
		c.telemetryClient(request.ClientInstanceID), push,
		int(intSetting(c.Cluster, "telemetry.max.bytes")), c.Connection.Closed)
	c.removeTelemetryClientOnClose()

	if err != nil {
		r.ErrorCode = err.Kafka.Code
	}
	c.Respond(r)
}

// telemetryClient returns the client attributes used to match subscriptions and label exported
// metrics.
func (c *Call) telemetryClient(id clientmetrics.InstanceID) *clientmetrics.Client {
	host, port, _ := net.SplitHostPort(c.Client.String())
	return &clientmetrics.Client{
		Instance:        id,
		ID:              protocol.SanitizeLabel(c.ClientID),
		SoftwareName:    c.Connection.SoftwareName,
		SoftwareVersion: c.Connection.SoftwareVersion,
		Address:         host,
		Port:            port,
		Principal:       c.From.Principal.String(),
		Tenant:          c.Tenant,
	}
}

// telemetryCleanupKey is set in Connection.Values once cleanup of the connection's telemetry state
// is scheduled.
const telemetryCleanupKey = "client metrics"

// removeTelemetryClientOnClose deletes the client's telemetry state when the connection closes, or
// immediately if it is already closed.
func (c *Call) removeTelemetryClientOnClose() {
	closed := c.Connection.Closed
	receiver := c.Cluster.ClientMetrics()
	if isClosed(closed) {
		receiver.RemoveConnection(closed)
		return
	}

	if c.Connection.Values[telemetryCleanupKey] != nil {
		return
	}

	c.Connection.Values[telemetryCleanupKey] = true
	c.Go(func() {
		c.Cluster.Runtime().Wait(actors.Forever, closed)
		receiver.RemoveConnection(closed)
	})
}
