package configdef

// RackTags is the setting of a streams group that names the client tags by which copies of a task's
// state are kept apart.
const RackTags = "streams.rack.aware.assignment.tags"

const offloadDoc = "No effect: assignments are made where the group is coordinated, in milliseconds."

// assignorSettings are the settings of groups about who assigns their work, and how.
var assignorSettings = []Setting{
	text(RackTags, "", "group."+RackTags, "The client tags, separated by commas, in which members of the streams group that have the state of one task are to differ, as far as there are such members."),
	word("streams.assignor.name", "sticky", "", "Who gives out the tasks of the streams group.", "sticky"),
	boolean("consumer.assignor.offload.enable", "true", "", offloadDoc),
	boolean("share.assignor.offload.enable", "true", "", offloadDoc),
	boolean("streams.assignor.offload.enable", "true", "", offloadDoc),
}

// assignorBrokerSettings are those of the brokers.
func assignorBrokerSettings() []Setting {
	all := []Setting{
		text("group."+RackTags, "", "", assignorSettings[0].Doc+" A group may have its own."),
		words("group.streams.assignors", "sticky", "", "Who may give out the tasks of streams groups.", "sticky"),
		boolean("group.consumer.assignor.offload.enable", "true", "", offloadDoc),
		boolean("group.share.assignor.offload.enable", "true", "", offloadDoc),
		boolean("group.streams.assignor.offload.enable", "true", "", offloadDoc),
	}
	for i := range all {
		all[i] = fixed(all[i])
	}
	return all
}
