package configdef

import (
	"strings"

	"github.com/troupe-mq/troupe/protocol"
)

// RackTags names the streams group setting that lists the client tags for rack-aware standby task
// placement.
const RackTags = "streams.rack.aware.assignment.tags"

const inlineAssignment = "the group coordinator always computes assignments inline"

// assignorSettings are the group settings that configure assignors.
var assignorSettings = []Setting{
	restorable(rackTagsSetting(RackTags, "group."+RackTags,
		"Comma-separated client tags for rack-aware assignment in a streams group. Where "+
			"possible, the active and standby replicas of a task are assigned to members with "+
			"different tag values.")),
	restorable(taskAssignorSetting()),
	notApplicable(boolSetting("consumer.assignor.offload.enable", "true", "", inlineAssignment)),
	notApplicable(boolSetting("share.assignor.offload.enable", "true", "", inlineAssignment)),
	notApplicable(boolSetting("streams.assignor.offload.enable", "true", "", inlineAssignment)),
}

// taskAssignorSetting defines streams.assignor.name. Its error message matches Kafka's.
func taskAssignorSetting() Setting {
	s := stringSetting("streams.assignor.name", "sticky", "", "Task assignor used by the streams group.")
	s.validate = func(v Value) *protocol.Error {
		if v.text != s.Default {
			return v.invalid("'%s' is not a registered task assignor. Use %s.", v.text, s.Default)
		}
		return nil
	}
	return s
}

// assignorBrokerSettings returns the broker settings that configure assignors.
func assignorBrokerSettings() []Setting {
	all := []Setting{
		rackTagsSetting("group."+RackTags, "", assignorSettings[0].Doc+" Can be overridden per group."),
		enumListSetting("group.streams.assignors", "sticky", "", "Task assignors available to streams groups.",
			"sticky"),
		notApplicable(boolSetting("group.consumer.assignor.offload.enable", "true", "", inlineAssignment)),
		notApplicable(boolSetting("group.share.assignor.offload.enable", "true", "", inlineAssignment)),
		notApplicable(boolSetting("group.streams.assignor.offload.enable", "true", "", inlineAssignment)),
	}
	for i := range all {
		all[i] = readOnly(all[i])
	}
	return all
}

// rackTagsSetting defines a list of distinct tags. Its type is STRING, which rules out APPEND and
// SUBTRACT: group setting changes have no preconditions, so concurrent changes could be lost.
func rackTagsSetting(name, broker, doc string) Setting {
	s := stringSetting(name, "", broker, doc)
	s.validate = func(v Value) *protocol.Error {
		seen := make(map[string]bool)
		for tag := range strings.SplitSeq(v.text, ",") {
			tag = Trim(tag)
			switch {
			case tag == "" && v.text != "":
				return v.invalid("Configuration '%s' values must not be empty.", name)
			case seen[tag]:
				return v.invalid("%s must not contain duplicate tag keys.", name)
			}
			seen[tag] = true
		}
		return nil
	}
	return s
}
