package configdef

// tieringSettings returns the broker settings of the object store and of tiered storage.
func tieringSettings() []Setting {
	const unlimited = "9223372036854775807"
	return []Setting{
		readOnly(clusterWide(urlSetting("object.store.url",
			"URL of the bucket for tiered storage and backups, with the scheme s3, gs, azblob or file. All nodes "+
				"must use the same bucket. Troupe only."))),
		readOnly(intSetting("object.store.request.timeout.ms", "30000", "", 1,
			"Time in milliseconds for which an object store request may stall. A transfer that sustains the minimum "+
				"rate can take longer. Troupe only.")),
		restorable(longSetting("remote.list.offsets.request.timeout.ms", "30000", "", 1, maxLong,
			"Maximum time in milliseconds that a timestamp lookup in one partition waits for the object store.")),
		restorable(intSetting("remote.log.manager.copier.thread.pool.size", "10", "", 1,
			"Maximum number of concurrent segment uploads per node. The memory limit can reduce it.")),
		restorable(longSetting("remote.log.manager.copy.max.bytes.per.second", unlimited, "", 1, maxLong,
			"Maximum rate of tiered storage uploads per node, in bytes per second.")),
		restorable(longSetting("remote.log.manager.fetch.max.bytes.per.second", unlimited, "", 1, maxLong,
			"Maximum rate of remote reads per node, in bytes per second.")),
		readOnly(longSetting("remote.log.manager.task.interval.ms", "30000", "", 1, maxLong,
			"Interval in milliseconds between checks for records to upload or expire and for objects to delete.")),
		restorable(intSetting("remote.log.reader.threads", "10", "", 1,
			"Maximum number of concurrent remote reads per node, including prefetches.")),
		readOnly(clusterWide(boolSetting("remote.log.storage.system.enable", "false", "",
			"Whether topics can enable tiered storage. It requires object.store.url, which changes the default to "+
				"true."))),
	}
}
