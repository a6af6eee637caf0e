package certs

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/youmark/pkcs8"
)

// parsePEM reads a private key, if there is one, and certificates in their order. The password is
// for a key that is encrypted. Errors name blocks by their number and never by what is in them.
func parsePEM(text []byte, password string) (h held, err error) {
	for n := 1; ; n++ {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		switch block.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return h, fmt.Errorf("PEM block %d is no certificate: %w", n, err)
			}
			h.chain = append(h.chain, c)
		case "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY":
			if h.key != nil {
				return h, errors.New("there are two private keys")
			}
			if h.key, err = parseKey(block, password); err != nil {
				return h, fmt.Errorf("PEM block %d: %w", n, err)
			}
		}
	}
	if h.key == nil && len(h.chain) == 0 {
		return h, errors.New("there is neither a certificate nor a private key in it as PEM (-----BEGIN CERTIFICATE-----)")
	}
	return h, nil
}

// Why an encrypted key is not read.
var (
	errEncrypted = errors.New("the private key is encrypted, and there is no password for it: set ssl.key.password")
	errOldCipher = errors.New("the private key is encrypted as OpenSSL did long ago, which is not safe: encrypt it anew (openssl pkcs8 -topk8 -in OLD.key -out NEW.key)")
	errBroken    = errors.New("the private key is encrypted, and damaged")
)

// parseKey reads a private key in any of the forms that openssl writes.
func parseKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	if block.Headers["DEK-Info"] != "" {
		return nil, errOldCipher
	}
	if block.Type == "ENCRYPTED PRIVATE KEY" {
		return decryptKey(block.Bytes, password)
	}
	if key, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
		return key, nil
	}
	// without the cause, which may hold some of it
	return nil, errors.New("the private key cannot be read")
}

// decryptKey reads an encrypted private key (PKCS#8, PBES2).
func decryptKey(der []byte, password string) (key crypto.PrivateKey, err error) {
	if password == "" {
		return nil, errEncrypted
	}
	defer func() {
		if recover() != nil { // pkcs8 does not look whether there are whole blocks
			key, err = nil, errBroken
		}
	}()
	if key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password)); err != nil {
		return nil, fmt.Errorf("the private key cannot be decrypted by ssl.key.password: %w", err)
	}
	return key, nil
}
