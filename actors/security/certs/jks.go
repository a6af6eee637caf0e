package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

var jksMagic = []byte{0xFE, 0xED, 0xFE, 0xED}

// parseJKS is like parsePKCS12 for a Java keystore.
func (s Store) parseJKS(files [][]byte, asTrustStore bool) (contents storeContents, err error) {
	if len(files) > 1 {
		return contents, errors.New("a JKS store must be a single file")
	}

	file := files[0]
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if asTrustStore && s.Password == "" {
		file = withoutJKSPassword(file)
	}
	if store.Load(bytes.NewReader(file), []byte(s.Password)) != nil {
		return contents, errors.New("incorrect JKS password or corrupt store")
	}

	var encoded []keystore.Certificate
	if asTrustStore {
		encoded = jksTrustAnchors(store)
	} else if contents.key, encoded, err = jksKeyEntry(store, cmp.Or(s.KeyPassword, s.Password)); err != nil {
		return storeContents{}, err
	}

	for _, e := range encoded {
		c, err := x509.ParseCertificate(e.Content)
		if err != nil {
			return storeContents{}, fmt.Errorf("invalid certificate in JKS store: %w", err)
		}
		contents.chain = append(contents.chain, c)
	}
	return contents, nil
}

// withoutJKSPassword replaces the trailing digest with the digest for an empty password. Java skips
// the integrity check of a trust store if no password is configured, but the library has no such
// option.
func withoutJKSPassword(file []byte) []byte {
	const salt = "Mighty Aphrodite" // defined by the format
	body := file[:max(0, len(file)-sha1.Size)]
	digest := sha1.Sum(slices.Concat([]byte(salt), body))
	return slices.Concat(body, digest[:])
}

func jksTrustAnchors(store keystore.KeyStore) (all []keystore.Certificate) {
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			all = append(all, entry.Certificate)
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			all = append(all, chain[0])
		}
	}
	return all
}

func jksKeyEntry(store keystore.KeyStore, password string) (crypto.PrivateKey, []keystore.Certificate, error) {
	aliases := slices.DeleteFunc(store.Aliases(), func(alias string) bool { return !store.IsPrivateKeyEntry(alias) })
	if len(aliases) != 1 {
		return nil, nil, fmt.Errorf("JKS store must contain exactly one private key, found %d", len(aliases))
	}

	entry, err := store.GetPrivateKeyEntry(aliases[0], []byte(password))
	if err != nil {
		return nil, nil, errors.New("decrypt JKS key with ssl.key.password: incorrect password")
	}

	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil { // Omit the cause, which may contain key material.
		return nil, nil, errors.New("JKS key is not an RSA, ECDSA or Ed25519 key")
	}
	return key, entry.CertificateChain, nil
}
