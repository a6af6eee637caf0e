package topics

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// warnAboutRetention prints a warning for each change that can delete existing records, and reports
// whether it found any.
func warnAboutRetention(
	ctx context.Context, s *cli.Session, kind string, names []string, changes []kadm.AlterConfig,
) (found bool, err error) {
	// An unknown current value is the worst case, so the settings are needed only if a change is
	// unsafe in that case.
	if !slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return CanDeleteRecords(c, "") }) {
		return false, nil
	}

	resources, err := describeConfigs(ctx, s, kind, names)
	for _, r := range resources {
		current := map[string]string{}
		for _, c := range r.Configs {
			current[c.Key] = c.MaybeValue()
		}

		for _, c := range changes {
			if CanDeleteRecords(c, current[c.Name]) {
				found = true
				effect := cli.IfElse(c.Name == configdef.DeletionProtection,
					"permits deleting the topic and its records", "can delete existing records")
				s.Notef("%s: this change of %s (currently %s) %s", cli.Sanitize(cmp.Or(r.Name, "all")),
					c.Name, cli.Sanitize(cmp.Or(current[c.Name], "not set")), effect)
			}
		}
	}
	return found, err
}

// CanDeleteRecords reports whether a change can lower a retention limit or the minimum compaction
// lag, add a cleanup policy, or disable tiered storage or the deletion protection. It assumes so if
// the change restores a default, or if current is empty because the value is unknown.
func CanDeleteRecords(c kadm.AlterConfig, current string) bool {
	switch strings.TrimPrefix(strings.TrimPrefix(c.Name, "log."), "cleaner.") {
	case "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms":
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
