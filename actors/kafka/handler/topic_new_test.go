package handler

import (
	"encoding/base64"
	"testing"
)

// One in 64 random IDs would start with a dash and be parsed as a command-line flag.
func TestGeneratedIDsHaveNoLeadingDash(t *testing.T) {
	for range 5000 {
		id := new(newTopic).command().ID
		for _, text := range []string{base64.RawURLEncoding.EncodeToString(id[:]), newTokenID()} {
			if text[0] == '-' {
				t.Fatalf("ID %s starts with a dash", text)
			}
		}
	}
}
