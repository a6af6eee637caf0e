// Package certs loads certificates, keys and authorities as Kafka's ssl settings name them, keeps
// them in step with their files, and makes of them what TLS needs.
//
//   - An Identity is a key with its chain, and the authorities that others are held against.
//   - Stores say where one comes from: files or text, PEM or PKCS12 (stores.go).
//   - An Authority is a small CA for clusters that have none (authority.go).
//
// Nothing here shows a key: no error, and no value, has text of one.
package certs
