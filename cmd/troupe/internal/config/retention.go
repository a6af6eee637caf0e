package config

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// resemblesRetentionSetting reports whether an unknown name is probably meant to set a retention.
// Ignoring it would delete records after the default time.
func resemblesRetentionSetting(name string) bool {
	const word = "retention"
	name = strings.ToLower(name)

	// Plugins have longer prefixes, as in cruise.control.metrics.topic.retention.ms.
	const maxPrefixParts = 2
	parts := strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune("._-", r) })
	isWord := func(part string) bool { return strings.Contains(part, word) || isNear(part, word) }
	if i := slices.IndexFunc(parts, isWord); i >= 0 && i <= maxPrefixParts {
		return true
	}

	return slices.ContainsFunc(configdef.BrokerSettings, func(s configdef.Setting) bool {
		return strings.Contains(s.Name, word) && isNear(name, s.Name)
	})
}

// isNear reports whether name can be a misspelling of known.
func isNear(name, known string) bool {
	const maxTypos = 2
	return suggest.EditDistance(name, known) <= maxTypos
}

func (r *resolver) rejectRetentionSetting(name, source string) {
	r.addErrorf("%s: unknown retention setting %q: correct or remove it; a node's retention is set with "+
		"log.retention.ms, log.retention.hours and log.retention.bytes", source, name)
}
