package configdef

import (
	"regexp"
	"strings"
)

// RedactURL masks the user info and query of a URL-valued setting for use in logs, errors and
// responses. Other values are returned unchanged. It accepts malformed URLs, because a password may
// be the reason that parsing fails. For fully sensitive settings, see Setting.Secret.
func RedactURL(name, value string) string {
	isURL := strings.HasSuffix(name, ".url") || strings.HasSuffix(name, ".endpoint") || strings.Contains(value, "://")
	if !isURL || strings.HasPrefix(value, "file:///") {
		return value
	}
	prefix := scheme.FindString(value)
	rest, query, hasQuery := strings.Cut(value[len(prefix):], "?")
	if strings.Contains(query, "@") { // Either '?' or '@' may be part of a secret.
		return prefix + redacted
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		rest = redacted + rest[at:]
	}
	if hasQuery {
		rest += "?" + redacted
	}
	return prefix + rest
}

// redacted replaces masked URL components.
const redacted = "xxxxx"

var scheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
