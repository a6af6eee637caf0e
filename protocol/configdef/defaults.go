package configdef

// implicitDefaults lists the settings for which no default is reported to Kafka tools. When unset,
// they use a synonym in another unit, such as log.retention.hours, or a fixed value.
var implicitDefaults = map[string]bool{
	"log.flush.interval.ms": true, "log.retention.ms": true, "log.roll.jitter.ms": true, "log.roll.ms": true,
	"errors.deadletterqueue.group.enable": true, "follower.replication.throttled.replicas": true,
	"leader.replication.throttled.replicas": true,
	"remote.log.copy.disable":               true, "remote.log.delete.on.disable": true, "remote.storage.enable": true,
	SubscribedInterval: true, SubscribedMatch: true, SubscribedMetrics: true,
}

// HasImplicitDefault reports whether a setting has no default to report to Kafka tools.
func HasImplicitDefault(name string) bool { return implicitDefaults[name] || HasNullDefault(name) }

// emptyDefaults lists the broker settings whose default in Kafka is empty instead of null.
var emptyDefaults = map[string]bool{
	"authorizer.class.name": true, "cordoned.log.dirs": true, "group." + RackTags: true, "kafka.metrics.reporters": true,
	perAddressOverrides: true, "sasl.oauthbearer.expected.audience": true, "ssl.cipher.suites": true,
}

// HasNullDefault reports whether name is a broker setting that is reported as null while it is
// unset.
func HasNullDefault(name string) bool {
	s := brokersByName[name]
	return s != nil && s.Default == "" && !emptyDefaults[name]
}

// unlisted contains the settings that Kafka defines as internal or only as dynamic settings.
var unlisted = map[string]bool{
	"follower.replication.throttled.rate": true, "leader.replication.throttled.rate": true,
	"replica.alter.log.dirs.io.max.bytes.per.second": true,

	numWarmups: true, recoveryLag: true, taskOffsets: true,
}

// IsUnlisted reports whether a list of all broker or group settings omits the setting while it is unset.
func IsUnlisted(name string) bool { return unlisted[name] }
