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
	if got := alter(AlterTokens{Expire: map[string]int64{"x": 2000, "y": 5}}); got["x"].Expires != 1000 ||
		got["y"].Expires != 5 {
		t.Errorf("unexpected expiry after renewal: %+v", got)
	}
	restored := NewMachine()
	if err := restored.Restore(h.m.Snapshot()); err != nil || !restored.Image().Equal(h.m.Image()) ||
		!bytes.Equal(restored.Snapshot(), h.m.Snapshot()) {
		t.Errorf("snapshot did not restore the tokens: %v", err)
	}
	if got := alter(AlterTokens{Before: 5}); len(got) != 3 {
		t.Errorf("token deleted before expiry: %+v", got)
	}
	if got := alter(AlterTokens{Before: 6, Delete: []string{"z", "nothing"}}); len(got) != 1 || got["x"].ID != "x" {
		t.Errorf("%+v", got)
	}
	if err := h.mustReject(Command{
		AlterTokens: &AlterTokens{Expire: map[string]int64{"x": 7, "y": 7}},
	}); err.Kafka != kerr.DelegationTokenNotFound {
		t.Error(err)
	}
	long := newToken("l", 10)
	long.Renewers = []string{strings.Repeat("x", maxTokenBytes)}
	if err := h.mustReject(Command{
		AlterTokens: &AlterTokens{Create: []Token{long}},
	}); err.Kafka != kerr.PolicyViolation {
		t.Error(err)
	}
	if got := alter(AlterTokens{Before: 2000}); got != nil {
		t.Errorf("%+v", got)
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
		t.Error(err)
	}
	tok.ID = "one more"
	if all[tok.ID] = tok; checkTokenLimits(all, tok) == nil {
		t.Error("per-requester limit was not enforced")
	}
	tok.Requester = "User:other"
	if all[tok.ID] = tok; checkTokenLimits(all, tok) != nil {
		t.Error("token of another requester was rejected")
	}
}

// InvolvesAny agrees with Involves.
func TestTokenInvolvesAny(t *testing.T) {
	tok := newToken("x", 10)
	for _, name := range []string{"User:a", "User:b", "User:c", "User:d"} {
		if got := tok.InvolvesAny(map[string]bool{name: true, "User:e": true}); got != tok.Involves(name) ||
			got != (name != "User:d") {
			t.Errorf("%s: %v", name, got)
		}
	}
}
