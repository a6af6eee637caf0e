package protocol

import (
	"strings"
	"unicode/utf8"
)

// MaxLabelBytes is the maximum length of a sanitized label.
const MaxLabelBytes = 255

// SanitizeLabel prepares a client-supplied string for metrics, traces and the console. It truncates
// s to MaxLabelBytes and replaces invalid UTF-8, which would cause an entire export to fail.
func SanitizeLabel(s string) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= MaxLabelBytes {
		return s
	}

	// Truncate at a character boundary, so that the result remains valid UTF-8.
	at := MaxLabelBytes
	for !utf8.RuneStart(s[at]) {
		at--
	}
	return strings.Clone(s[:at])
}
