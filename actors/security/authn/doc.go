// Package authn authenticates clients by TLS certificate or SASL. Authorization is in
// actors/security/authz.
//
//   - Security holds a node's listeners and reloads their certificates, users and OAuth signing
//     keys (security.go).
//   - Listener holds one listener's settings (listener.go), and Session holds one connection's
//     authentication state (session.go).
//   - protocol/sasl implements the exchanges. plain.go, scram.go and tokens.go verify the
//     credentials, and delegation.go adds delegation tokens to SCRAM.
//   - names.go and rules.go map certificate subjects to user names.
//
// # Invariants
//
//   - An unauthenticated client may send only ApiVersions and SASL requests, within time and size
//     limits (see Session.CheckRequest and actors/kafka/server).
//   - A session ends when its user is deleted, but survives a password change (account.go).
//   - Passwords, tokens and keys never appear in errors, logs or metrics.
//   - A wrong password and an unknown user are indistinguishable by message and timing.
package authn
