package configdef

import (
	"strconv"
	"strings"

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
		Name: SubscribedInterval, Type: kmsg.ConfigTypeInt, Default: strconv.Itoa(DefaultInterval), Check: checkInterval,
		Doc: "How often clients send their metrics, in ms.",
	},
	list(SubscribedMatch, "", "Which clients are meant: name=pattern, all of which hold; empty for every client."),
	list(SubscribedMetrics, "", "How the names of the metrics begin that clients send; * for all, empty for none."),
}

// telemetryBytes is the broker setting that bounds what a client sends at once.
func telemetryBytes() Setting {
	const name = "telemetry.max.bytes"
	return Setting{
		Name: name, Type: kmsg.ConfigTypeInt, Default: "1048576", Check: limits(name, 1, 8<<20),
		Doc: "The most bytes of metrics that a client may send at once, compressed or not; 8388608 at most.",
	}
}

var clientMetrics = byName(OfClientMetrics)

// ClientMetrics returns the description of a subscription's setting, nil for a name that is not
// known.
func ClientMetrics(name string) *Setting { return clientMetrics[name] }

func checkInterval(value string) *protocol.Error {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 32)
	if err != nil {
		return protocol.Errorf(kerr.InvalidConfig, "Invalid value %s for configuration %s: Not a number of type INT", value, SubscribedInterval)
	}
	if n < leastInterval || n > mostInterval {
		return protocol.Errorf(kerr.InvalidRequest, "Invalid value %d for %s, interval must be between %d and %d (1 hour)", n, SubscribedInterval, leastInterval, mostInterval)
	}
	return nil
}

// Items are the elements of a list, as Kafka reads it.
func Items(value string) (items []string) {
	for item := range strings.SplitSeq(value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
