package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// Token is a delegation token (KIP-48): who has its secret logs in as its owner. The secret is made
// of the ID and a key that nodes are started with, and is kept nowhere. Times are in milliseconds
// since 1970, principals as ACLs name them.
type Token struct {
	ID        string   `json:"ID"`
	Owner     string   `json:"Owner"`
	Requester string   `json:"Requester"`          // who had it made
	Renewers  []string `json:"Renewers,omitempty"` // who may prolong and end it, besides the owner
	Issued    int64    `json:"Issued"`
	Expires   int64    `json:"Expires"` // unless it is renewed
	Ends      int64    `json:"Ends"`    // however often it is renewed

	Unknown Unknown `json:"-"`
}

// Bounds of what every node holds of tokens.
const (
	MaxTokens       = 10_000
	maxTokensOfOne  = 2_000   // that the same principal had made
	maxTokenBytes   = 4 << 10 // of the names in one token
	maxTokenIDBytes = 64
)

// Live reports whether somebody may log in by the token.
func (t *Token) Live(now int64) bool { return now <= t.Expires && now <= t.Ends }

// Of reports whether a principal has to do with the token: it is the owner's, made for the
// principal, or one that it may renew.
func (t *Token) Of(principal string) bool { return t.Requester == principal || t.RenewedBy(principal) }

// OfAny is Of for any of some principals, however many those are.
func (t *Token) OfAny(principals map[string]bool) bool {
	return principals[t.Requester] || principals[t.Owner] || slices.ContainsFunc(t.Renewers, func(name string) bool { return principals[name] })
}

// RenewedBy reports whether a principal may prolong and end the token.
func (t *Token) RenewedBy(principal string) bool {
	return t.Owner == principal || slices.Contains(t.Renewers, principal)
}

func (t *Token) bytes() (n int) {
	for _, name := range t.Renewers {
		n += len(name)
	}
	return n + len(t.Owner) + len(t.Requester)
}

// TooLong tells why a token with its names is not to be made; nil if it may be.
func (t *Token) TooLong() *protocol.Error {
	return checkEncodedSize("a token", maxTokenBytes, append([]string{t.Owner, t.Requester}, t.Renewers...)...)
}

// AlterTokens makes, prolongs and removes delegation tokens, all or none. Needs a cluster that is
// Extended.
type AlterTokens struct {
	Create []Token `json:"Create,omitempty"`
	// Expire has tokens expire at other times, by id; refused if one is not there any more.
	Expire map[string]int64 `json:"Expire,omitempty"`
	Delete []string         `json:"Delete,omitempty"`
	Before int64            `json:"Before,omitempty"` // what expired earlier is removed
}

func (c *AlterTokens) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.RequireExtended("Delegation tokens"); err != nil {
		return err
	}
	next := maps.Clone(i.Tokens)
	if next == nil {
		next = make(map[string]Token)
	}
	maps.DeleteFunc(next, func(id string, t Token) bool { return !t.Live(c.Before) || slices.Contains(c.Delete, id) })
	for id, at := range c.Expire {
		t, ok := next[id]
		if !ok {
			return protocol.Errorf(kerr.DelegationTokenNotFound, "The token is gone")
		}
		t.Expires = min(at, t.Ends)
		next[id] = t
	}
	for _, t := range c.Create {
		next[t.ID] = t
		if err := roomFor(next, t); err != nil {
			return err
		}
	}
	if i.Tokens = next; len(next) == 0 {
		i.Tokens = nil
	}
	return nil
}

// roomFor tells why there may not be another token, which is among all; nil if there may.
func roomFor(all map[string]Token, t Token) *protocol.Error {
	ofOne := 0
	for _, other := range all {
		if other.Requester == t.Requester {
			ofOne++
		}
	}
	switch {
	case t.ID == "" || len(t.ID) > maxTokenIDBytes || t.bytes() > maxTokenBytes:
		return protocol.Errorf(kerr.PolicyViolation, "The names in a token have %d bytes, more than %d", t.bytes(), maxTokenBytes)
	case len(all) > MaxTokens || ofOne > maxTokensOfOne:
		return protocol.Errorf(kerr.PolicyViolation, "The cluster would have %d delegation tokens, %d of them made for %s; %d with %d for one are the most: let them end",
			len(all), ofOne, t.Requester, MaxTokens, maxTokensOfOne)
	}
	return nil
}

// tokens returns all of them in order.
func (i *Image) tokens() []Token {
	return slices.SortedFunc(maps.Values(i.Tokens), func(a, b Token) int { return cmp.Compare(a.ID, b.ID) })
}

// tokensOf returns the tokens of a snapshot.
func tokensOf(all []Token) map[string]Token {
	if len(all) == 0 {
		return nil
	}
	tokens := make(map[string]Token, len(all))
	for _, t := range all {
		tokens[t.ID] = t
	}
	return tokens
}
