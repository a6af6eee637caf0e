package metadata

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func token(id string, expires int64) Token {
	return Token{ID: id, Owner: "User:a", Requester: "User:b", Renewers: []string{"User:c"}, Expires: expires, MaxExpiry: 1000}
}

// Tokens are made, renewed and removed, outlive a snapshot, and are refused below the level that
// brought them. What is gone stays gone, however late somebody renews it.
func TestTokens(t *testing.T) {
	if err := newFixture(t, 1).mustReject(Command{AlterTokens: &AlterTokens{Create: []Token{token("x", 10)}}}); err.Kafka != kerr.UnsupportedVersion {
		t.Errorf("below the level: %v", err)
	}
	h := newExtendedFixture(t)
	alter := func(c AlterTokens) map[string]Token { return h.mustApply(Command{AlterTokens: &c}).Tokens }
	alter(AlterTokens{Create: []Token{token("x", 10), token("y", 20), token("z", 30)}})
	if got := alter(AlterTokens{Expire: map[string]int64{"x": 2000, "y": 5}}); got["x"].Expires != 1000 || got["y"].Expires != 5 {
		t.Errorf("renewed: %+v", got)
	}
	again := NewMachine()
	if err := again.Restore(h.m.Snapshot()); err != nil || !again.Image().Equal(h.m.Image()) || !bytes.Equal(again.Snapshot(), h.m.Snapshot()) {
		t.Errorf("a snapshot does not hold them: %v", err)
	}
	if got := alter(AlterTokens{Before: 5}); len(got) != 3 {
		t.Errorf("gone before its time: %+v", got)
	}
	if got := alter(AlterTokens{Before: 6, Delete: []string{"z", "nothing"}}); len(got) != 1 || got["x"].ID != "x" {
		t.Errorf("%+v", got)
	}
	if err := h.mustReject(Command{AlterTokens: &AlterTokens{Expire: map[string]int64{"x": 7, "y": 7}}}); err.Kafka != kerr.DelegationTokenNotFound {
		t.Error(err)
	}
	long := token("l", 10)
	long.Renewers = []string{strings.Repeat("x", maxTokenBytes)}
	if err := h.mustReject(Command{AlterTokens: &AlterTokens{Create: []Token{long}}}); err.Kafka != kerr.PolicyViolation {
		t.Error(err)
	}
	if got := alter(AlterTokens{Before: 2000}); got != nil {
		t.Errorf("%+v", got)
	}
}

// Nobody alone takes all the room that there is for tokens.
func TestTokensAreBounded(t *testing.T) {
	all := map[string]Token{}
	for n := range maxTokensPerRequester {
		one := token(fmt.Sprint(n), 10)
		all[one.ID] = one
	}
	one := token("0", 10)
	if err := checkTokenLimits(all, one); err != nil {
		t.Error(err)
	}
	one.ID = "one more"
	if all[one.ID] = one; checkTokenLimits(all, one) == nil {
		t.Error("one principal has more than its share")
	}
	one.Requester = "User:other"
	if all[one.ID] = one; checkTokenLimits(all, one) != nil {
		t.Error("nobody else may have one")
	}
}

// Whoever is asked for has to do with a token one by one as among others.
func TestTokensOfAny(t *testing.T) {
	is := token("x", 10)
	for _, name := range []string{"User:a", "User:b", "User:c", "User:d"} {
		if got := is.InvolvesAny(map[string]bool{name: true, "User:e": true}); got != is.Involves(name) || got != (name != "User:d") {
			t.Errorf("%s: %v", name, got)
		}
	}
}
