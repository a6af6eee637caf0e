package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
)

// Stores specifies the source of an Identity (ssl.keystore.* and ssl.truststore.*).
type Stores struct{ Keys, Trust Store }

// Store is a key store or trust store, given as inline PEM in Text or as files in Location.
type Store struct {
	Type     string // PEM or PKCS12; detected if empty
	Location string // comma-separated paths; the key and chain may be separate files
	Password string // PKCS12 password
	Text     string // inline PEM
	// KeyPassword decrypts an encrypted PEM private key.
	KeyPassword string
}

func (s Store) isEmpty() bool { return s.Location == "" && s.Text == "" }

// Open loads an identity and returns a Source that can reload it. name appears in logs and errors.
// A reload never replaces a valid identity with an invalid identity.
func Open(name string, s Stores) (*Source, error) {
	for _, store := range []Store{s.Keys, s.Trust} {
		if err := store.check(); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	keyFiles, trustFiles := filewatch.Files(s.Keys.Location), filewatch.Files(s.Trust.Location)
	source, err := filewatch.New(name, append(keyFiles, trustFiles...), func(contents [][]byte) (*Identity, error) {
		keys, err := s.Keys.load(contents[:len(keyFiles)], false)
		if err != nil {
			return nil, fmt.Errorf("key store: %w", err)
		}
		trust, err := s.Trust.load(contents[len(keyFiles):], true)
		if err != nil {
			return nil, fmt.Errorf("trust store: %w", err)
		}
		if !s.Trust.isEmpty() && len(trust.chain) == 0 {
			return nil, errors.New("trust store contains no certificate")
		}
		if !s.Keys.isEmpty() && len(keys.chain) == 0 {
			return nil, errors.New("key store contains no certificate")
		}
		return newIdentity(keys.key, keys.chain, trust.chain)
	})
	source.SetValidator(func(current, next *Identity) error { return next.checkCanReplace(current, time.Now()) })
	return source, err
}

// jksUnsupportedMessage explains how to convert a Java keystore.
const jksUnsupportedMessage = "the Java keystore (JKS) format is not supported: convert it to PKCS12 (keytool " +
	"-importkeystore -srckeystore OLD.jks -destkeystore NEW.p12 -deststoretype PKCS12) or " +
	"PEM, and update the store type"

func (s Store) check() error {
	switch t := strings.ToUpper(s.Type); {
	case t == "JKS":
		return errors.New(jksUnsupportedMessage)
	case t != "" && t != "PEM" && t != "PKCS12":
		return fmt.Errorf("unsupported store type %q: use PEM or PKCS12", s.Type)
	case s.Text != "" && s.Location != "":
		return errors.New("specify either a store location or inline PEM, not both")
	case s.Text != "" && t == "PKCS12":
		return errors.New("an inline store must be PEM, not PKCS12")
	}
	return nil
}

// storeContents is the parsed key and certificates of a store.
type storeContents struct {
	key   crypto.PrivateKey
	chain []*x509.Certificate
}

// load parses a key store or, if asTrustStore is set, the trust anchors of a trust store.
func (s Store) load(files [][]byte, asTrustStore bool) (storeContents, error) {
	if s.Text != "" {
		return parsePEM([]byte(s.Text), s.KeyPassword)
	}
	if len(files) == 0 {
		return storeContents{}, nil
	}
	switch {
	case bytes.HasPrefix(files[0], []byte{0xFE, 0xED, 0xFE, 0xED}):
		return storeContents{}, errors.New(jksUnsupportedMessage)
	case strings.EqualFold(s.Type, "PKCS12"), s.Type == "" && !bytes.Contains(files[0], []byte("-----BEGIN")):
		return parsePKCS12(files, s.Password, asTrustStore)
	}
	return parsePEM(bytes.Join(files, []byte("\n")), s.KeyPassword)
}
