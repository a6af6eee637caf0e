package configdef

// RackTags names the streams group setting that lists the client tags for rack-aware standby task
// placement.
const RackTags = "streams.rack.aware.assignment.tags"

const offloadDoc = "Accepted for compatibility; has no effect. The group coordinator always computes assignments inline."

// assignorSettings are the group settings that configure assignors.
var assignorSettings = []Setting{
	stringSetting(RackTags, "", "group."+RackTags,
		"Comma-separated client tags for rack-aware assignment in a streams group. Where "+
			"possible, the active and standby replicas of a task are assigned to members with "+
			"different tag values."),
	enumSetting("streams.assignor.name", "sticky", "", "Task assignor used by the streams group.", "sticky"),
	boolSetting("consumer.assignor.offload.enable", "true", "", offloadDoc),
	boolSetting("share.assignor.offload.enable", "true", "", offloadDoc),
	boolSetting("streams.assignor.offload.enable", "true", "", offloadDoc),
}

// assignorBrokerSettings returns the broker settings that configure assignors.
func assignorBrokerSettings() []Setting {
	all := []Setting{
		stringSetting("group."+RackTags, "", "", assignorSettings[0].Doc+" Can be overridden per group."),
		enumListSetting("group.streams.assignors", "sticky", "", "Task assignors available to streams groups.",
			"sticky"),
		boolSetting("group.consumer.assignor.offload.enable", "true", "", offloadDoc),
		boolSetting("group.share.assignor.offload.enable", "true", "", offloadDoc),
		boolSetting("group.streams.assignor.offload.enable", "true", "", offloadDoc),
	}
	for i := range all {
		all[i] = readOnly(all[i])
	}
	return all
}
