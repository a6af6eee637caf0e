package handler

import (
	"encoding/base64"
	"testing"
)

// One in 64 random ids would begin with a dash.
func TestNoIDLooksLikeAnOption(t *testing.T) {
	for range 5000 {
		id := new(newTopic).command().ID
		for _, text := range []string{base64.RawURLEncoding.EncodeToString(id[:]), newTokenID()} {
			if text[0] == '-' {
				t.Fatalf("the id %s", text)
			}
		}
	}
}
