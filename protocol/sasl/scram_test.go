package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"testing"
)

const (
	testClientNonce = "client"
	testServerNonce = "server" // the part that the server appends
	testFirstBare   = "n=alice,r=" + testClientNonce
)

// scramLogin is an exchange that has handled alice's first message.
type scramLogin struct {
	Exchange
	mechanism   Scram
	serverFirst string
}

// The tests use these values as salted passwords, which avoids the cost of PBKDF2.
var (
	alicePassword = []byte("secret")
	wrongPassword = []byte("wrong")
)

func beginScramLogin(t *testing.T, s Scram, serverNonce string) scramLogin {
	t.Helper()
	lookup := func(string, bool) Credential { return s.NewCredential(alicePassword, []byte("salt"), MinIterations) }
	e, err := NewScram(s, lookup, func() string { return serverNonce })
	if err != nil {
		t.Fatal(err)
	}

	serverFirst, _, err := step(t, e, "n,,"+testFirstBare)
	if err != nil {
		t.Fatal(err)
	}
	return scramLogin{Exchange: e, mechanism: s, serverFirst: serverFirst}
}

// sign appends a proof to a final message, and returns the result and the expected response.
func (l scramLogin) sign(withoutProof string, password []byte) (clientFinal, serverFinal string) {
	s := l.mechanism
	transcript := testFirstBare + "," + l.serverFirst + "," + withoutProof
	proof := s.mac(password, "Client Key")
	subtle.XORBytes(proof, proof, s.mac(s.storedKey(proof), transcript))

	encode := base64.StdEncoding.EncodeToString
	return withoutProof + ",p=" + encode(proof), "v=" + encode(s.mac(s.mac(password, "Server Key"), transcript))
}

// Every message has a valid proof, so only the checks of its other fields can reject it.
func TestScramFinalMessageFields(t *testing.T) {
	const client, full = testClientNonce, testClientNonce + testServerNonce
	tests := []struct {
		name     string
		message  string
		accepted bool
	}{
		{name: "standard nonce", message: "c=biws,r=" + full, accepted: true},
		{name: "librdkafka before 2.6.1", message: "c=biws,r=" + client + full, accepted: true},
		{name: "extension", message: "c=biws,r=" + full + ",x=y", accepted: true},
		{name: "other prefix", message: "c=biws,r=CLIENT" + full},
		{name: "partial prefix", message: "c=biws,r=" + client[1:] + full},
		{name: "prefix before the repetition", message: "c=biws,r=x" + client + full},
		{name: "suffix", message: "c=biws,r=" + full + "x"},
		{name: "suffix after the repetition", message: "c=biws,r=" + client + full + "x"},
		{name: "client nonce as a suffix", message: "c=biws,r=" + full + client},
		{name: "repeated twice", message: "c=biws,r=" + client + client + full},
		{name: "complete nonce repeated", message: "c=biws,r=" + full + full},
		{name: "truncated", message: "c=biws,r=" + full[:len(full)-1]},
		{name: "truncated after the repetition", message: "c=biws,r=" + client + full[:len(full)-1]},
		{name: "only the client's part", message: "c=biws,r=" + client},
		{name: "only the server's part", message: "c=biws,r=" + testServerNonce},
		{name: "empty nonce", message: "c=biws,r="},
		{name: "no nonce", message: "c=biws"},
		{name: "other channel binding", message: "c=eSws,r=" + full},
	}
	for _, s := range ScramMechanisms {
		for _, test := range tests {
			t.Run(s.String()+"/"+test.name, func(t *testing.T) {
				login := beginScramLogin(t, s, testServerNonce)
				clientFinal, want := login.sign(test.message, alicePassword)

				got, identity, err := step(t, login, clientFinal)

				if !test.accepted {
					expectRejected(t, err)
					return
				}
				if err != nil {
					t.Fatalf("got error %v, want a login", err)
				}
				if identity.User != "alice" {
					t.Errorf("got user %q, want alice", identity.User)
				}
				if got != want {
					t.Errorf("got response %q, want %q", got, want)
				}
			})
		}
	}
}

func TestScramRejectsReplayAndInvalidProof(t *testing.T) {
	prefixes := map[string]string{
		"standard nonce": "c=biws,r=" + testClientNonce,
		"repeated nonce": "c=biws,r=" + testClientNonce + testClientNonce,
	}
	for _, s := range ScramMechanisms {
		for name, prefix := range prefixes {
			message := prefix + testServerNonce
			recorded := beginScramLogin(t, s, testServerNonce)
			valid, _ := recorded.sign(message, alicePassword)
			wrong, _ := recorded.sign(message, wrongPassword)
			proof := valid[len(message):]

			tests := []struct{ name, serverNonce, final string }{
				{name: "replay", serverNonce: "fresh", final: valid},
				{name: "replay with the new nonce", serverNonce: "fresh", final: prefix + "fresh" + proof},
				{name: "wrong password", serverNonce: testServerNonce, final: wrong},
				{name: "empty proof", serverNonce: testServerNonce, final: message + ",p="},
				{name: "truncated proof", serverNonce: testServerNonce, final: valid[:len(valid)-4]},
			}
			for _, test := range tests {
				t.Run(s.String()+"/"+name+"/"+test.name, func(t *testing.T) {
					login := beginScramLogin(t, s, test.serverNonce)

					_, _, err := step(t, login, test.final)
					expectRejected(t, err)

					if _, _, err := step(t, login, valid); !errors.Is(err, errExchangeComplete) {
						t.Errorf("second attempt: got error %v, want %v", err, errExchangeComplete)
					}
				})
			}
		}
	}
}

func expectRejected(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrCredentials) {
		t.Errorf("got error %v, want %v", err, ErrCredentials)
	}
}
