package configdef

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Setting names of a client metrics subscription (KIP-714).
const (
	SubscribedMetrics  = "metrics"
	SubscribedInterval = "interval.ms"
	SubscribedMatch    = "match"
)

// Push interval limits in milliseconds. DefaultInterval also applies to clients that match no
// subscription.
const (
	minPushInterval = 100
	maxPushInterval = 3_600_000

	DefaultInterval = 300_000
)

// ClientMetricsSettings lists the subscription settings, sorted by name. Match selectors are
// validated by the package that evaluates them.
var ClientMetricsSettings = []Setting{
	siteSpecific(Setting{
		Name: SubscribedInterval, Type: kmsg.ConfigTypeInt, Default: strconv.Itoa(DefaultInterval),
		validate: checkInterval,
		Doc:      "Interval in milliseconds at which clients push metrics.",
	}),
	siteSpecific(listSetting(SubscribedMatch,
		"", "Comma-separated name=pattern selectors, all of which a client must match. If empty, "+
			"the subscription applies to all clients.")),
	siteSpecific(listSetting(SubscribedMetrics, "",
		"Comma-separated name prefixes of the metrics that clients push. Use * for all "+
			"metrics or an empty value for none.")),
}

// telemetryMaxBytesSetting defines telemetry.max.bytes.
func telemetryMaxBytesSetting() Setting {
	const name = "telemetry.max.bytes"
	return Setting{
		Name: name, Type: kmsg.ConfigTypeInt, Default: "1048576", validate: inRange(1, 8<<20),
		Doc: "Maximum size of one client metrics push in bytes, before or after decompression. " +
			"Must not exceed 8388608.",
	}
}

var clientMetrics = indexByName(ClientMetricsSettings)

// ClientMetrics returns the definition of a subscription setting, or nil if the name is unknown.
func ClientMetrics(name string) *Setting { return clientMetrics[name] }

func checkInterval(v Value) *protocol.Error {
	if n := v.Int(); n < minPushInterval || n > maxPushInterval {
		return protocol.Errorf(kerr.InvalidRequest,
			"Invalid value %d for %s, interval must be between %d and %d (1 hour)",
			n, SubscribedInterval, minPushInterval, maxPushInterval)
	}
	return nil
}
