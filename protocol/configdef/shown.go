package configdef

import (
	"regexp"
	"strings"
)

// Shown is the value of a setting for whoever looks, in a log, an error or an answer: of a URL
// without who logs in at it and without its query, which may have a key. It does not ask that the
// URL can be read: a password may be what keeps it from being one. For settings that are secret as
// a whole see Setting.Secret.
func Shown(name, value string) string {
	isURL := strings.HasSuffix(name, ".url") || strings.HasSuffix(name, ".endpoint") || strings.Contains(value, "://")
	if !isURL || strings.HasPrefix(value, "file:///") {
		return value
	}
	begins := scheme.FindString(value)
	rest, query, asks := strings.Cut(value[len(begins):], "?")
	if strings.Contains(query, "@") { // there is no telling which of the two is a part of a secret
		return begins + hidden
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		rest = hidden + rest[at:]
	}
	if asks {
		rest += "?" + hidden
	}
	return begins + rest
}

// hidden stands for what is not shown.
const hidden = "xxxxx"

var scheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
