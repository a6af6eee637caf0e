package adminclient

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// CanAnyDeleteRecords reports whether a change can delete records for some current value.
func CanAnyDeleteRecords(changes []kadm.AlterConfig) bool {
	return slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return CanDeleteRecords(c, "") })
}

// CanDeleteRecords reports whether a change can lower a retention limit or a compaction lag, add a
// cleanup policy, or disable tiered storage or the deletion protection. It assumes so if the change
// restores a default, or if current is empty because the value is unknown.
func CanDeleteRecords(c kadm.AlterConfig, current string) bool {
	switch strings.TrimPrefix(strings.TrimPrefix(c.Name, "log."), "cleaner.") {
	case "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms":
		if c.Value == nil {
			return true
		}
		before, parseErr := strconv.ParseInt(current, 10, 64)
		after, _ := strconv.ParseInt(configdef.Trim(*c.Value), 10, 64) // The broker rejects invalid values.
		isLimited := after >= 0
		mayHaveBeenUnlimited := parseErr != nil || before < 0
		return isLimited && (mayHaveBeenUnlimited || after < before)
	case "remote.storage.enable", configdef.DeletionProtection:
		isOff := func(value string) bool { return strings.EqualFold(configdef.Trim(value), "false") }
		return !isOff(current) && (c.Value == nil || isOff(*c.Value))
	case "cleanup.policy":
		isNew := func(policy string) bool { return !slices.Contains(configdef.List(current), policy) }
		return c.Value == nil || (c.Op != kadm.SubtractConfig && slices.ContainsFunc(configdef.List(*c.Value), isNew))
	}
	return false
}
