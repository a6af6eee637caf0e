package certs

import (
	"regexp"
	"strings"
	"testing"
)

func TestParsePEMAcceptsKafkaLayouts(t *testing.T) {
	m := newTestCerts(t)
	text := string(m.key) + string(m.certificate) + string(m.ca)
	commentedOut := regexp.MustCompile(`(?m)^`).ReplaceAllString(string(m.ca), "# ")

	for name, layout := range map[string]string{
		"lines joined with spaces":    strings.ReplaceAll(text, "\n", " "),
		"indented lines":              strings.ReplaceAll(text, "\n", "\n\t  "),
		"CRLF":                        strings.ReplaceAll(text, "\n", "\r\n"),
		"fewer dashes":                strings.ReplaceAll(text, "-----", "----"),
		"line break in a label":       strings.ReplaceAll(text, "PRIVATE KEY", "PRIVATE\n KEY"),
		"attributes before the block": "Bag Attributes\n    friendlyName: front-END\n" + text,
		"certificate in a comment":    text + commentedOut,
	} {
		contents, err := parsePEM([]byte(layout), "")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}

		if contents.key == nil {
			t.Errorf("%s: got no key, want one", name)
		}
		if got := len(contents.chain); got != 2 {
			t.Errorf("%s: got %d certificates, want 2", name, got)
		}
	}
}

func TestParsePEMRejectsMalformedBlock(t *testing.T) {
	m := newTestCerts(t)
	ca := string(m.ca)

	for name, block := range map[string]string{
		"truncated":         ca[:len(ca)/2],
		"invalid character": strings.Replace(ca, "\n", "\n*", 1),
		"different labels":  strings.Replace(ca, "END CERTIFICATE", "END PRIVATE KEY", 1),
	} {
		_, err := parsePEM([]byte(string(m.certificate)+block), "")
		if err == nil || !strings.Contains(err.Error(), "malformed PEM block") {
			t.Errorf("%s: got error %v, want a malformed block", name, err)
		}
	}
}
