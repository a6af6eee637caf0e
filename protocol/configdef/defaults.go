package configdef

// follow are the settings without a default of their own: where they are not set, a setting of
// another unit counts, such as log.retention.hours, or what is fixed. Kafka's tools are not told of
// a default then.
var follow = map[string]bool{
	"log.flush.interval.ms": true, "log.retention.ms": true, "log.roll.jitter.ms": true, "log.roll.ms": true,
	"errors.deadletterqueue.group.enable": true, "follower.replication.throttled.replicas": true, "leader.replication.throttled.replicas": true,
	"remote.log.copy.disable": true, "remote.log.delete.on.disable": true, "remote.storage.enable": true,
	SubscribedInterval: true, SubscribedMatch: true, SubscribedMetrics: true,
}

// Follows reports whether a setting has no default of its own.
func Follows(name string) bool { return follow[name] }
