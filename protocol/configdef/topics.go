package configdef

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

const maxLong = math.MaxInt64

// TopicSettings lists Kafka 4's topic settings, sorted by name.
var TopicSettings = []Setting{
	enumListSetting("cleanup.policy", "delete", "log.cleanup.policy",
		"Cleanup policy: delete removes records by age or size, and compact retains the "+
			"latest record per key. Both can be specified.", "delete", "compact", ""),
	intSetting("compression.gzip.level", "-1", "compression.gzip.level", -1,
		"Compression level for compression.type=gzip."),
	{
		Name:     "compression.lz4.level",
		Type:     kmsg.ConfigTypeInt,
		Default:  "9",
		Broker:   "compression.lz4.level",
		Doc:      "Compression level for compression.type=lz4.",
		validate: inRange(1, 17),
	},
	enumSetting("compression.type", "producer", "compression.type",
		"Compression codec of stored batches. The value producer retains the codec chosen by the producer.",
		"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
	{
		Name:     "compression.zstd.level",
		Type:     kmsg.ConfigTypeInt,
		Default:  "3",
		Broker:   "compression.zstd.level",
		Doc:      "Compression level for compression.type=zstd.",
		validate: inRange(-131072, 22),
	},
	longSetting("delete.retention.ms", "86400000", "log.cleaner.delete.retention.ms", 0, maxLong,
		"Retention time of a tombstone after its first log compaction, in milliseconds."),
	boolSetting("errors.deadletterqueue.group.enable", "false", "",
		"Whether share groups can use this topic as a dead-letter queue."),
	longSetting("file.delete.delay.ms", "60000", "log.segment.delete.delay.ms", 0, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no segment files."),
	longSetting("flush.messages", "9223372036854775807", "log.flush.interval.messages", 1, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because every "+
			"acknowledged batch is synced to disk."),
	longSetting("flush.ms", "9223372036854775807", "log.flush.interval.ms", 0, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because every "+
			"acknowledged batch is synced to disk."),
	stringSetting("follower.replication.throttled.replicas", "", "",
		"Accepted for compatibility with Kafka tools; has no effect."),
	intSetting("index.interval.bytes", "4096", "log.index.interval.bytes", 0,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no index files."),
	stringSetting("leader.replication.throttled.replicas", "", "",
		"Accepted for compatibility with Kafka tools; has no effect."),
	longSetting("local.retention.bytes", "-2", "log.local.retention.bytes", -2, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	longSetting("local.retention.ms", "-2", "log.local.retention.ms", -2, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	longSetting("max.compaction.lag.ms", "9223372036854775807", "log.cleaner.max.compaction.lag.ms", 1, maxLong,
		"Maximum time in milliseconds that a record in a compacted topic remains uncompacted."),
	{Name: "max.decompressed.message.bytes", Type: kmsg.ConfigTypeInt, Default: "2147483639",
		Doc: "Maximum decompressed record size in bytes. Only the default is accepted, because " +
			"Troupe limits the decompressed size of the whole batch instead.", validate: oneOf("2147483639")},
	{Name: "max.message.bytes", Type: kmsg.ConfigTypeInt, Default: "1048588", Broker: "message.max.bytes",
		Doc: "Maximum size of a record batch after compression, in bytes. Must not exceed " +
			"33554408, the capacity of one log entry.", validate: inRange(0, batch.MaxBytes)},
	longSetting("message.timestamp.after.max.ms", "3600000", "log.message.timestamp.after.max.ms", 0, maxLong,
		"Maximum time in milliseconds by which a record timestamp can be later than the broker's clock."),
	longSetting("message.timestamp.before.max.ms", "9223372036854775807", "log.message.timestamp.before.max.ms", 0,
		maxLong, "Maximum time in milliseconds by which a record timestamp can be earlier than the broker's clock."),
	enumSetting("message.timestamp.type", "CreateTime", "log.message.timestamp.type",
		"Source of record timestamps: CreateTime (producer) or LogAppendTime (broker).", "CreateTime", "LogAppendTime"),
	{
		Name:     "min.cleanable.dirty.ratio",
		Type:     kmsg.ConfigTypeDouble,
		Default:  "0.5",
		Broker:   "log.cleaner.min.cleanable.ratio",
		Doc:      "Fraction of uncompacted bytes in a partition above which log compaction starts.",
		validate: validateRatio,
	},
	longSetting("min.compaction.lag.ms", "0", "log.cleaner.min.compaction.lag.ms", 0, maxLong,
		"Minimum time in milliseconds that a record in a compacted topic remains uncompacted."),
	intSetting("min.insync.replicas", "1", "min.insync.replicas", 1,
		"Minimum number of in-sync replicas required to accept a write. Writes are always "+
			"acknowledged once a Raft quorum has synced them, so a higher value only rejects more writes."),
	boolSetting("preallocate", "false", "log.preallocate",
		"Accepted for compatibility with Kafka tools; has no effect."),
	longSetting("remote.copy.lag.bytes", "-1", "log.remote.copy.lag.bytes", -1, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	longSetting("remote.copy.lag.ms", "0", "log.remote.copy.lag.ms", -1, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	boolSetting("remote.log.copy.disable", "false", "",
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	boolSetting("remote.log.delete.on.disable", "false", "",
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no tiered storage."),
	{
		Name:     "remote.storage.enable",
		Type:     kmsg.ConfigTypeBoolean,
		Default:  "false",
		Doc:      "Must be false. Troupe does not support tiered storage.",
		validate: oneOf("false"),
	},
	longSetting("retention.bytes", "-1", "log.retention.bytes", -1, maxLong,
		"Size-based retention per partition, in bytes. The oldest records are deleted while "+
			"at least this many bytes remain. -1 is unlimited."),
	longSetting("retention.ms", "604800000", "log.retention.ms", -1, maxLong,
		"Record retention time in milliseconds. -1 is unlimited."),
	intSetting("segment.bytes", "1073741824", "log.segment.bytes", 14,
		"Size in bytes at which the active segment becomes eligible for log compaction. "+
			"Troupe's segments are logical ranges, not files."),
	intSetting("segment.index.bytes", "10485760", "log.index.size.max.bytes", 4,
		"Accepted for compatibility with Kafka tools; has no effect because Troupe has no index files."),
	longSetting("segment.jitter.ms", "0", "log.roll.jitter.ms", 0, maxLong,
		"Accepted for compatibility with Kafka tools; has no effect."),
	longSetting("segment.ms", "604800000", "log.roll.ms", 1, maxLong,
		"Age in milliseconds after which the active segment becomes eligible for log "+
			"compaction. Troupe's segments are logical ranges, not files."),
	{
		Name:     "unclean.leader.election.enable",
		Type:     kmsg.ConfigTypeBoolean,
		Default:  "false",
		Broker:   "unclean.leader.election.enable",
		Doc:      "Must be false. Raft does not allow unclean leader elections.",
		validate: oneOf("false"),
	},
}

var topicsByName = indexByName(TopicSettings)

// Topic returns the definition of a topic setting, or nil if the name is unknown.
func Topic(name string) *Setting { return topicsByName[name] }

// ParseTopic parses a new value for the named topic setting.
func ParseTopic(name, text string) (Value, *protocol.Error) {
	s := topicsByName[name]
	if s == nil {
		return Value{}, protocol.Errorf(kerr.InvalidConfig, "Unknown topic config name: %s", name)
	}
	return s.Parse(text)
}
