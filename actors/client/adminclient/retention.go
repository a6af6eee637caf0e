package adminclient

import (
	"cmp"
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

// CanDeleteRecords reports whether a change of a topic or broker setting can cause the setting's
// configdef.Loss, or remove the deletion protection. It assumes so if the change restores a
// default, or if current is empty because the value is unknown.
func CanDeleteRecords(c kadm.AlterConfig, current string) bool {
	s := cmp.Or(configdef.Topic(c.Name), configdef.Broker(c.Name))
	switch {
	case s == nil:
		return false
	case s.Loss == configdef.LossIfDisabled, s.Name == configdef.DeletionProtection:
		isOff := func(value string) bool { return strings.EqualFold(configdef.Trim(value), "false") }
		return !isOff(current) && (c.Value == nil || isOff(*c.Value))
	case s.Loss == configdef.NoLoss:
		return false
	case c.Value == nil:
		return true
	case s.Loss == configdef.LossByPolicy:
		isNew := func(policy string) bool { return !slices.Contains(configdef.List(current), policy) }
		return c.Op != kadm.SubtractConfig && slices.ContainsFunc(configdef.List(*c.Value), isNew)
	}

	before, err := strconv.ParseInt(current, 10, 64)
	if err != nil {
		before = -1 // It may have been unlimited.
	}
	after, _ := strconv.ParseInt(configdef.Trim(*c.Value), 10, 64) // The broker rejects invalid values.
	return configdef.IsLowerLimit(before, after)
}
