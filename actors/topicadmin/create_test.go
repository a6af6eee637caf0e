package topicadmin

import (
	"encoding/base64"
	"testing"
)

// One in 64 random IDs would start with a dash and be parsed as a command-line flag.
func TestGeneratedIDsHaveNoLeadingDash(t *testing.T) {
	for range 5000 {
		id := new(NewTopic).command().ID
		if text := base64.RawURLEncoding.EncodeToString(id[:]); text[0] == '-' {
			t.Fatalf("ID %s starts with a dash", text)
		}
	}
}
