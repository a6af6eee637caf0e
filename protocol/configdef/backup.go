package configdef

import (
	"path"

	"github.com/troupe-mq/troupe/protocol"
)

func backupSettings() []Setting {
	return []Setting{
		restorable(clusterWide(boolSetting("backup.enable", "false", "",
			"Whether the cluster creates restore points periodically. Requires object.store.url. Troupe only."))),
		restorable(clusterWide(longSetting("backup.interval.ms", "300000", "", 1000, 365*24*3600*1000,
			"Interval in milliseconds between restore points. Troupe only."))),
		restorable(longest(longSetting("backup.retention.ms", "604800000", "", -1, maxLong,
			"Age in milliseconds at which a restore point is deleted, or -1 for no limit. The two latest restore "+
				"points are always retained. Troupe only."))),
		readOnly(urlSetting("backup.source.url",
			"URL of another bucket from which `troupe backup` can list, verify and restore with --from-source. "+
				"The bucket is never modified. The syntax is that of object.store.url. Troupe only.")),
		restorable(clusterWide(globListSetting("backup.topics", "*",
			"Comma-separated glob patterns for the topics to back up. Troupe only."))),
		restorable(clusterWide(globListSetting("backup.topics.exclude", "",
			"Comma-separated glob patterns for topics to omit even if they match backup.topics. Troupe only."))),
		// At the minimum rate, all queued segments are still uploaded before their deadline.
		restorable(longSetting("backup.upload.max.bytes.per.second", "9223372036854775807", "", 1<<20, maxLong,
			"Maximum rate of backup uploads per node, in bytes per second. Troupe only.")),
	}
}

func globListSetting(name, defaultValue, doc string) Setting {
	s := listSetting(name, defaultValue, doc)
	s.validate = func(v Value) *protocol.Error {
		for _, pattern := range v.List() {
			if _, err := path.Match(pattern, ""); err != nil {
				return v.invalid("Malformed glob pattern %q", pattern)
			}
		}
		return nil
	}
	return s
}
