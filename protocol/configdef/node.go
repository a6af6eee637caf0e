package configdef

import "slices"

// nodeSettings lists the startup settings that Troupe adds to Kafka's. The server command defines them, and a test
// there checks that this list is complete.
var nodeSettings = []string{
	"admin.token", "audit.allowed.operations", "audit.log", "bulk.advertised", "bulk.listen", "console.enabled",
	"control.advertised", "control.listen", "data.dir", "disk.ballast.bytes",
	"disk.erasure.deadline", "disk.extents.enabled", "disk.free.min.bytes",
	"disk.free.min.percent", "disk.scrub.bytes.per.second", "disk.scrub.interval", "disk.slow.sync.threshold", "join",
	"log.format", "log.level", "memory", "metrics.allow.anonymous", "metrics.listen", "metrics.partitions",
	"otlp.endpoint", "otlp.metrics.interval", "otlp.protocol", "peer.tls.ca", "peer.tls.certificate", "peer.tls.stage",
	"peers", "rebuild.bytes.per.second", "schema.registry.advertised.url", "schema.registry.basic.auth.user.info",
	"schema.registry.listen", "schema.registry.url", "security.insecure", "shutdown.timeout", "trace.ratio",
}

// IsStartupOnly reports whether name is a broker setting that only the startup configuration can set.
func IsStartupOnly(name string) bool {
	if s := Broker(name); s != nil {
		return s.ReadOnly
	}
	return slices.Contains(nodeSettings, name)
}
