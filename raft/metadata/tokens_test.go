package metadata

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func newToken(id string, expires int64) Token {
	return Token{
		ID:        id,
		Owner:     "User:a",
		Requester: "User:b",
		Renewers:  []string{"User:c"},
		Expires:   expires,
		MaxExpiry: 1000,
	}
}

// Tokens can be created, renewed and deleted and survive a snapshot. A delayed renewal does not
// restore a deleted token.
func TestTokens(t *testing.T) {
	h := newFixture(t, 1)
	alter := func(c AlterTokens) map[string]Token { return h.mustApply(Command{AlterTokens: &c}).Tokens }
	alter(AlterTokens{Create: []Token{newToken("x", 10), newToken("y", 20), newToken("z", 30)}})

	// A renewal can shorten the lifetime, but cannot extend it beyond MaxExpiry.
	tokens := alter(AlterTokens{Expire: map[string]int64{"x": 2000, "y": 5}})
	if got := tokens["x"].Expires; got != 1000 {
		t.Errorf("got token x expiry %v, want 1000", got)
	}
	if got := tokens["y"].Expires; got != 5 {
		t.Errorf("got token y expiry %v, want 5", got)
	}

	restored := mustRestore(t, h.m.Snapshot())
	expectSameImage(t, restored, h.m)
	if got, want := restored.Snapshot(), h.m.Snapshot(); !bytes.Equal(got, want) {
		t.Errorf("got snapshot %s after a restore, want %s", got, want)
	}

	// Token y is deleted only after its expiry, and token z by ID.
	tokens = alter(AlterTokens{Before: 5})
	if len(tokens) != 3 {
		t.Errorf("got tokens %+v before any expired, want all 3", tokens)
	}
	tokens = alter(AlterTokens{Before: 6, Delete: []string{"z", "nothing"}})
	if len(tokens) != 1 {
		t.Errorf("got tokens %+v, want only x", tokens)
	}
	if got := tokens["x"].ID; got != "x" {
		t.Errorf("got remaining token %q, want %q", got, "x")
	}

	renewDeleted := &AlterTokens{Expire: map[string]int64{"x": 7, "y": 7}}
	h.mustRejectWithCode(Command{AlterTokens: renewDeleted}, kerr.DelegationTokenNotFound)

	long := newToken("l", 10)
	long.Renewers = []string{strings.Repeat("x", maxTokenBytes)}
	h.mustRejectWithCode(Command{AlterTokens: &AlterTokens{Create: []Token{long}}}, kerr.PolicyViolation)

	tokens = alter(AlterTokens{Before: 2000})
	if tokens != nil {
		t.Errorf("got tokens %+v after all expired, want nil", tokens)
	}
}

// One requester cannot exhaust the cluster's token limit.
func TestTokensAreBounded(t *testing.T) {
	all := map[string]Token{}
	for n := range maxTokensPerRequester {
		tok := newToken(fmt.Sprint(n), 10)
		all[tok.ID] = tok
	}

	tok := newToken("0", 10)
	if err := checkTokenLimits(all, tok); err != nil {
		t.Errorf("last token within the limit: got %v, want nil", err)
	}

	tok.ID = "one more"
	all[tok.ID] = tok
	if checkTokenLimits(all, tok) == nil {
		t.Error("per-requester limit was not enforced")
	}

	tok.Requester = "User:other"
	all[tok.ID] = tok
	if err := checkTokenLimits(all, tok); err != nil {
		t.Errorf("token of another requester: got %v, want nil", err)
	}
}

// InvolvesAny agrees with Involves.
func TestTokenInvolvesAny(t *testing.T) {
	tok := newToken("x", 10)
	for _, name := range []string{"User:a", "User:b", "User:c", "User:d"} {
		want := name != "User:d"
		if got := tok.InvolvesAny(map[string]bool{name: true, "User:e": true}); got != want {
			t.Errorf("InvolvesAny(%s, User:e) = %t, want %t", name, got, want)
		}
		if got := tok.Involves(name); got != want {
			t.Errorf("Involves(%s) = %t, want %t", name, got, want)
		}
	}
}
