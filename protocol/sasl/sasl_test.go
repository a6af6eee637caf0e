package sasl

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/xdg-go/scram"
)

func step(t *testing.T, e Exchange, token string) (string, *Identity, error) {
	t.Helper()
	response, identity, err := e.Step([]byte(token))
	if err != nil && identity != nil {
		t.Fatalf("Step returned an identity together with error %v", err)
	}
	return string(response), identity, err
}

func TestPlain(t *testing.T) {
	check := func(user, password string) bool { return user == "alice" && password == "secret" }
	for token, user := range map[string]string{
		"\x00alice\x00secret": "alice", "alice\x00alice\x00secret": "alice",
		"bob\x00alice\x00secret": "", "\x00alice\x00wrong": "", "\x00bob\x00secret": "", "alice\x00secret": "", "": "",
		"\x00alice\x00": "", "\x00\x00secret": "", "\x00alice\x00secret\x00": "", "\x00alice\x00\xff": "",
	} {
		_, identity, err := step(t, NewPlain(check), token)
		if user == "" && err == nil || user != "" && (err != nil || identity.User != user) {
			t.Errorf("%q: %+v, %v", token, identity, err)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("an error shows the password: %v", err)
		}
	}
	e := NewPlain(check)
	_, _, _ = step(t, e, "\x00alice\x00wrong")
	if _, identity, err := step(t, e, "\x00alice\x00secret"); identity != nil || err == nil {
		t.Error("exchange accepted a second attempt")
	}
}

// A SCRAM client authenticates with both mechanisms and cannot distinguish a wrong password from an
// unknown user.
func TestScram(t *testing.T) {
	for s, hash := range map[Scram]scram.HashGeneratorFcn{ScramSHA256: scram.SHA256, ScramSHA512: scram.SHA512} {
		salted, err := s.SaltPassword("secret", []byte("salt"), MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		credential := s.NewCredential(salted, []byte("salt"), MinIterations)
		if !s.VerifyPassword(credential, "secret") || s.VerifyPassword(credential, "Secret") {
			t.Errorf("%s: credential must verify only its own password", s)
		}
		lookup := func(user string, byToken bool) Credential {
			if byToken {
				user = "by token: " + user
			}
			if user == "al,ice" {
				return credential
			}
			return NewDecoys([]byte("x"), nil).Scram(s, user)
		}
		nonces := 0
		login := func(user, password string) (*Identity, error) {
			e, err := NewScram(s, lookup, func() string {
				nonces++
				return strings.Repeat("n", nonces)
			})
			if err != nil {
				t.Fatal(err)
			}
			client, err := hash.NewClient(user, password, "")
			if err != nil {
				t.Fatal(err)
			}
			conversation, message := client.NewConversation(), ""
			for {
				message, err = conversation.Step(message)
				if err != nil {
					t.Fatal(err)
				}
				response, identity, err := e.Step([]byte(message))
				if err != nil || identity != nil {
					if identity != nil {
						if _, err := conversation.Step(string(response)); err != nil || !conversation.Valid() {
							t.Errorf("client rejected the server signature: %v", err)
						}
					}
					return identity, err
				}
				message = string(response)
			}
		}
		if o, err := login("al,ice", "secret"); err != nil || o.User != "al,ice" {
			t.Errorf("%s: %+v, %v", s, o, err)
		}
		for _, user := range []string{"al,ice", "bob"} {
			if _, err := login(user, "wrong"); !errors.Is(err, ErrCredentials) {
				t.Errorf("%s: %s with a wrong password: %v", s, user, err)
			}
		}
	}
	if !hasTokenAuth([]byte("n,,n=id,r=x,tokenauth=true")) || hasTokenAuth([]byte("n,,n=tokenauth,r=true")) {
		t.Error("hasTokenAuth misclassified a message")
	}
}

func TestBearer(t *testing.T) {
	ends := time.Unix(1, 0)
	verify := func(token string) (Identity, error) {
		if token != "good" {
			return Identity{}, errors.New("bad")
		}
		return Identity{User: "alice", Expires: ends}, nil
	}
	for message, ok := range map[string]bool{
		"n,,\x01auth=Bearer good\x01\x01": true, "n,a=alice,\x01auth=bearer good\x01x=y\x01\x01": true,
		"n,,\x01x=y\x01auth=Bearer good\x01\x01": true,
		"n,a=bob,\x01auth=Bearer good\x01\x01":   false, "n,,\x01auth=Bearer bad\x01\x01": false,
	} {
		e := NewBearer(verify)
		response, identity, err := step(t, e, message)
		if ok && (err != nil || identity == nil || identity.User != "alice" || !identity.Expires.Equal(ends)) {
			t.Errorf("%q: %+v, %v", message, identity, err)
		}
		if ok {
			continue
		}
		if response != invalidToken || identity != nil || err != nil {
			t.Errorf("%q: %q, %+v, %v", message, response, identity, err)
		}
		if _, identity, err = step(t, e, "\x01"); identity != nil || err == nil {
			t.Errorf("%q was acknowledged: %+v, %v", message, identity, err)
		}
	}
	for _, message := range []string{
		"", "n,,", "p=tls-unique,,\x01auth=Bearer good\x01\x01", "n,,\x01auth=Basic good\x01\x01",
		"n,,\x01auth=Bearer good\x01auth=Bearer good\x01\x01", "n,,\x01\x01",
	} {
		if _, identity, err := step(t, NewBearer(verify), message); identity != nil || err == nil {
			t.Errorf("%q: %+v, %v", message, identity, err)
		}
	}
}

// Arbitrary input must never authenticate or panic.
func FuzzSteps(f *testing.F) {
	f.Add([]byte("\x00alice\x00secret"), []byte(""))
	f.Add([]byte("n,,n=alice,r=abc"), []byte("c=biws,r=abcn,p=AAAA"))
	f.Add([]byte("n,,\x01auth=Bearer good\x01\x01"), []byte("\x01"))
	f.Fuzz(func(t *testing.T, one, two []byte) {
		decoy := func(user string, _ bool) Credential { return NewDecoys([]byte("x"), nil).Scram(ScramSHA256, user) }
		s, err := NewScram(ScramSHA256, decoy, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range []Exchange{
			s, NewPlain(func(string, string) bool { return false }),
			NewBearer(func(string) (Identity, error) { return Identity{}, ErrCredentials }),
		} {
			for _, token := range [][]byte{one, two, two} {
				if _, identity, _ := e.Step(token); identity != nil {
					t.Fatalf("%T: messages %q and %q authenticated as %+v", e, one, two, identity)
				}
			}
		}
	})
}

// ClaimedUser must match the user that the mechanism looks up; otherwise password guesses could
// bypass rate limiting.
func FuzzClaimed(f *testing.F) {
	f.Add([]byte("\x00alice\x00secret"))
	f.Add([]byte("bob\x00alice\x00secret"))
	f.Add([]byte("n,,n=al=2Cice,r=abc"))
	f.Add([]byte("n,a=n=bob,n=alice,r=n=x"))
	f.Add([]byte("y,a=alice,m=x,n=alice,r=n=x"))
	f.Fuzz(func(t *testing.T, first []byte) {
		check := func(mechanism, user string) {
			if claimed := ClaimedUser(mechanism, first); claimed != user && len(user) <= MaxUserNameBytes {
				t.Errorf("%s %q: looked up user %q, but ClaimedUser returned %q", mechanism, first, user, claimed)
			}
		}
		_, _, _ = NewPlain(func(user, _ string) bool { check(NamePlain, user); return false }).Step(first)
		s, err := NewScram(ScramSHA256, func(user string, _ bool) Credential {
			check(NameScramSHA256, user)
			return Credential{}
		}, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		_, _, _ = s.Step(first)
	})
}

// Oversized names are rejected before lookup because deriving a decoy for them is expensive.
func TestLongNamesAreNotLookedUp(t *testing.T) {
	lookups := 0
	for size, want := range map[int]int{MaxUserNameBytes: 2, MaxUserNameBytes + 1: 0} {
		name := strings.Repeat("x", size)
		_, _, _ = NewPlain(func(string, string) bool { lookups++; return false }).Step([]byte("\x00" + name +
			"\x00secret"))
		s, err := NewScram(ScramSHA256, func(string, bool) Credential {
			lookups++
			return Credential{Salt: []byte("s"), Iterations: MinIterations}
		}, func() string { return "n" })
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = s.Step([]byte("n,,n=" + name + ",r=abc"))
		if lookups != want || (err == nil) != (want > 0) || err != nil && err != errInvalidUserName {
			t.Errorf("a name of %d bytes is looked up %d times, want %d: %v", size, lookups, want, err)
		}
		lookups = 0
	}
}

// Failed attempts are attributed to the claimed user name.
func TestClaimed(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	for _, test := range []struct{ mechanism, token, user string }{
		{NamePlain, "\x00alice\x00secret", "alice"}, {NamePlain, "bob\x00alice\x00secret", "alice"},
		{NamePlain, "alice", ""}, {NamePlain, "\x00" + long + "\x00x", long[:MaxUserNameBytes]},
		{NameScramSHA256, "n,,n=al=2Cice,r=x", "al,ice"}, {NameScramSHA512, "n,a=n=bob,n=alice,r=n=x", "alice"},
		{NameScramSHA256, "c=biws,r=x,p=x", ""},
		{NameScramSHA256, "n,,n=" + long + ",r=x", long[:MaxUserNameBytes]},
		{NameOAuthBearer, "n,,\x01auth=Bearer x\x01\x01", ""},
	} {
		if got := ClaimedUser(test.mechanism, []byte(test.token)); got != test.user {
			t.Errorf("ClaimedUser(%s, %.50q) = %.50q, want %.50q", test.mechanism, test.token, got, test.user)
		}
	}
}
