package configdef

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// The settings of a subscription of clients' metrics (KIP-714).
const (
	SubscribedMetrics  = "metrics"
	SubscribedInterval = "interval.ms"
	SubscribedMatch    = "match"
)

// Bounds of SubscribedInterval in ms, and what a client is told that no subscription is for.
const (
	leastInterval = 100
	mostInterval  = 3_600_000

	DefaultInterval = 300_000
)

// OfClientMetrics are the settings that a subscription may have, in order of name. What clients
// may be matched by is checked where they are.
var OfClientMetrics = []Setting{
	{
		Name: SubscribedInterval, Type: kmsg.ConfigTypeInt, Default: strconv.Itoa(DefaultInterval), validate: checkInterval,
		Doc: "How often clients send their metrics, in ms.",
	},
	list(SubscribedMatch, "", "Which clients are meant: name=pattern, all of which hold; empty for every client."),
	list(SubscribedMetrics, "", "How the names of the metrics begin that clients send; * for all, empty for none."),
}

// telemetryBytes is the broker setting that bounds what a client sends at once.
func telemetryBytes() Setting {
	const name = "telemetry.max.bytes"
	return Setting{
		Name: name, Type: kmsg.ConfigTypeInt, Default: "1048576", validate: limits(1, 8<<20),
		Doc: "The most bytes of metrics that a client may send at once, compressed or not; 8388608 at most.",
	}
}

var clientMetrics = byName(OfClientMetrics)

// ClientMetrics returns the description of a subscription's setting, nil for a name that is not
// known.
func ClientMetrics(name string) *Setting { return clientMetrics[name] }

func checkInterval(v Value) *protocol.Error {
	if n := v.Int(); n < leastInterval || n > mostInterval {
		return protocol.Errorf(kerr.InvalidRequest, "Invalid value %d for %s, interval must be between %d and %d (1 hour)", n, SubscribedInterval, leastInterval, mostInterval)
	}
	return nil
}
