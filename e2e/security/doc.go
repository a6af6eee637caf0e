// Package security tests authentication and TLS on every listener type, using real clients and
// simulated attacks against in-process brokers.
package security
