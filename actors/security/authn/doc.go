// Package authn finds out who a client is: by its certificate, or by SASL. What it may do is decided
// by actors/security/authz.
//
//   - Security is all listeners of a node with what they need: certificates, users, keys of issuers
//     of tokens, each in step with its files (security.go).
//   - A Listener has Kafka's settings for one of them (listener.go), a Session is one client's way
//     through it (session.go).
//   - The mechanisms are steps in protocol/sasl; here is what they ask: plain.go, scram.go,
//     tokens.go; delegation.go is about delegation tokens, which log in by SCRAM.
//   - Names of certificates become names of users by names.go and rules.go.
//
// # Invariants
//
//   - Before login a client may ask for versions and log in, nothing else, within bounded time and
//     bytes (Session.Admits, and actors/kafka/server).
//   - No password, token or key is in an error, a log line or a metric.
//   - A wrong password looks the same as a user that there is not, in words and in time.
package authn
