package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/youmark/pkcs8"

	"github.com/troupe-mq/troupe/protocol/textfile"
)

var (
	pemComment  = regexp.MustCompile(`(?m)^[ \t]*#.*$`)
	pemBoundary = regexp.MustCompile(`-+(BEGIN|END)\s+([A-Z0-9\s]+)-+\s*`)
)

// decodePEM returns the blocks in text. Like Kafka, it accepts any white space in place of a line
// break, because the continuation lines of a properties file join an inline value into one line.
func decodePEM(text []byte) ([]*pem.Block, error) {
	text = pemComment.ReplaceAll(text, nil)

	// pem.Decode requires each boundary on its own line, and ignores white space in the content.
	boundaries := 0
	text = pemBoundary.ReplaceAllFunc(text, func(boundary []byte) []byte {
		boundaries++
		words := bytes.Fields(bytes.ReplaceAll(boundary, []byte("-"), nil))
		return fmt.Appendf(nil, "\n-----%s-----\n", bytes.Join(words, []byte(" ")))
	})

	var blocks []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}

	// pem.Decode skips a malformed block, which would silently remove a CA or a part of the chain.
	if boundaries != 2*len(blocks) {
		return nil, errors.New("malformed PEM block: expected Base64 text between matching BEGIN and END lines")
	}
	return blocks, nil
}

// parsePEM parses an optional private key and certificates in order. password decrypts an encrypted
// key. Errors identify blocks by number and never quote them.
func parsePEM(text []byte, password string) (contents storeContents, err error) {
	blocks, err := decodePEM(text)
	if err != nil {
		return contents, err
	}

	for i, block := range blocks {
		n := i + 1
		switch block.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return contents, fmt.Errorf("PEM block %d: invalid certificate: %w", n, err)
			}
			contents.chain = append(contents.chain, c)
		case "PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "ENCRYPTED PRIVATE KEY":
			if contents.key != nil {
				return contents, errors.New("found more than one private key")
			}
			if contents.key, err = parseKey(block, password); err != nil {
				return contents, fmt.Errorf("PEM block %d: %w", n, err)
			}
		}
	}

	if contents.key == nil && len(contents.chain) == 0 {
		return contents, errors.New(
			"found neither a certificate nor a private key in PEM format (-----BEGIN CERTIFICATE-----)")
	}
	return contents, nil
}

// DecryptKey returns the private key in text as unencrypted PEM. password is ignored if the key is
// not encrypted.
func DecryptKey(text []byte, password string) ([]byte, error) {
	contents, err := parsePEM(text, password)
	if err != nil {
		return nil, err
	}
	if contents.key == nil {
		return nil, errors.New("found no private key")
	}

	der, err := x509.MarshalPKCS8PrivateKey(contents.key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// Errors for encrypted private keys.
var (
	errMissingKeyPassword = errors.New("private key is encrypted but no password is configured: set ssl.key.password")
	errLegacyEncryption   = errors.New(
		"private key uses insecure legacy OpenSSL encryption: convert it with openssl pkcs8 " +
			"-topk8 -in OLD.key -out NEW.key")
	errCorruptKey = errors.New("encrypted private key is corrupt")
)

// parseKey parses a PKCS#8, PKCS#1 or SEC 1 private key.
func parseKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	if block.Headers["DEK-Info"] != "" {
		return nil, errLegacyEncryption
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

	// Omit the cause, which may contain key material.
	return nil, errors.New("failed to parse private key")
}

// decryptKey reads an encrypted private key (PKCS#8 with PBES2 or PBE-SHA1-3DES).
func decryptKey(der []byte, password string) (key crypto.PrivateKey, err error) {
	if password == "" {
		return nil, errMissingKeyPassword
	}

	var info encryptedKeyInfo
	if _, err := asn1.Unmarshal(der, &info); err == nil && info.Algorithm.Algorithm.Equal(oidPBEWithSHA1And3DES) {
		return info.decrypt3DES(password)
	}

	defer func() {
		if recover() != nil { // pkcs8 panics on a partial cipher block
			key, err = nil, errCorruptKey
		}
	}()
	if key, err = pkcs8.ParsePKCS8PrivateKey(der, []byte(password)); err != nil {
		return nil, fmt.Errorf("decrypt private key with ssl.key.password: %w", err)
	}
	return key, nil
}

// ParseLeaf returns the only certificate of a PEM or DER file that is not a CA. It ignores private
// keys.
func ParseLeaf(data []byte) (*x509.Certificate, error) {
	all, err := parseCertificateFile(data)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errors.New("found no certificate in PEM or DER format")
	}

	leaves := slices.DeleteFunc(all, func(c *x509.Certificate) bool { return c.IsCA })
	switch len(leaves) {
	case 0:
		return nil, errors.New("found only CA certificates: pass the client's certificate")
	case 1:
		return leaves[0], nil
	default:
		return nil, fmt.Errorf("found %d certificates that are not CAs: pass one file for each", len(leaves))
	}
}

// parseCertificateFile returns all certificates of a PEM or DER file.
func parseCertificateFile(data []byte) (all []*x509.Certificate, err error) {
	if all, err := x509.ParseCertificates(data); err == nil {
		return all, nil
	}

	blocks, err := decodePEM(textfile.Normalize(data))
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, certificate)
	}
	return all, nil
}
