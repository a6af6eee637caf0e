// Package certs loads certificates, keys and CAs from Kafka's ssl.* settings, reloads them when
// their files change and builds TLS configurations.
//
//   - Identity is a private key, its certificate chain and the trusted CAs.
//   - Stores specifies an identity's source: files or inline text, in PEM, PKCS12 or JKS format
//     (stores.go).
//   - Authority is a minimal CA for clusters without a PKI (authority.go).
//
// Errors never contain key material.
package certs
