package handler

import "testing"

// One in 64 random IDs would start with a dash and be parsed as a command-line flag.
func TestGeneratedIDsHaveNoLeadingDash(t *testing.T) {
	for range 5000 {
		if text := newTokenID(); text[0] == '-' {
			t.Fatalf("ID %s starts with a dash", text)
		}
	}
}
