package certs

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/troupe-mq/troupe/actors/security/filewatch"
)

// Stores are where an identity comes from, by Kafka's settings ssl.keystore.* and ssl.truststore.*.
type Stores struct{ Keys, Trust Store }

// Store is a key store or a trust store: PEM in Text, else the files that Location names.
type Store struct {
	Type     string // PEM or PKCS12; empty: as the files say
	Location string // files with commas between: a key and its chain may lie apart
	Password string // of PKCS12
	Text     string // PEM itself
	// KeyPassword is that of a private key that is encrypted by itself, in PEM.
	KeyPassword string
}

func (s Store) empty() bool { return s.Location == "" && s.Text == "" }

// Open loads an identity and returns what keeps it in step with its files. what names it in the
// log. One that holds is not replaced by one that does not.
func Open(what string, s Stores) (*Source, error) {
	for _, store := range []Store{s.Keys, s.Trust} {
		if err := store.check(); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	keyFiles, trustFiles := filewatch.Files(s.Keys.Location), filewatch.Files(s.Trust.Location)
	source, err := filewatch.New(what, append(keyFiles, trustFiles...), func(contents [][]byte) (*Identity, error) {
		keys, err := s.Keys.load(contents[:len(keyFiles)])
		if err != nil {
			return nil, fmt.Errorf("the key store: %w", err)
		}
		trust, err := s.Trust.load(contents[len(keyFiles):])
		if err != nil {
			return nil, fmt.Errorf("the trust store: %w", err)
		}
		if !s.Trust.empty() && len(trust.chain) == 0 {
			return nil, errors.New("the trust store: there is no certificate in it")
		}
		if !s.Keys.empty() && len(keys.chain) == 0 {
			return nil, errors.New("the key store: there is no certificate in it")
		}
		return identityOf(keys.key, keys.chain, trust.chain)
	})
	source.Accept(func(now, next *Identity) error { return next.succeeds(now, time.Now()) })
	return source, err
}

// noJKS says what to do with Java's own format.
const noJKS = "a Java keystore (JKS) cannot be read: make PKCS12 of it (keytool -importkeystore -srckeystore OLD.jks -destkeystore NEW.p12 -deststoretype PKCS12) or PEM, and set the type to that"

func (s Store) check() error {
	switch t := strings.ToUpper(s.Type); {
	case t == "JKS":
		return errors.New(noJKS)
	case t != "" && t != "PEM" && t != "PKCS12":
		return fmt.Errorf("a store of the type %q cannot be read: PEM and PKCS12 can", s.Type)
	case s.Text != "" && s.Location != "":
		return errors.New("a store is either a file or the text of its PEM, not both")
	case s.Text != "" && t == "PKCS12":
		return errors.New("the text of a store is PEM")
	}
	return nil
}

// held is what was found in a store.
type held struct {
	key   crypto.PrivateKey
	chain []*x509.Certificate
}

func (s Store) load(files [][]byte) (held, error) {
	if s.Text != "" {
		return parsePEM([]byte(s.Text), s.KeyPassword)
	}
	if len(files) == 0 {
		return held{}, nil
	}
	switch {
	case bytes.HasPrefix(files[0], []byte{0xFE, 0xED, 0xFE, 0xED}):
		return held{}, errors.New(noJKS)
	case strings.EqualFold(s.Type, "PKCS12"), s.Type == "" && !bytes.Contains(files[0], []byte("-----BEGIN")):
		return parsePKCS12(files, s.Password)
	}
	return parsePEM(bytes.Join(files, []byte("\n")), s.KeyPassword)
}

// parsePKCS12 reads a key with its chain, or else certificates alone.
func parsePKCS12(files [][]byte, password string) (held, error) {
	if len(files) > 1 {
		return held{}, errors.New("PKCS12 is one file")
	}
	key, leaf, chain, err := pkcs12.DecodeChain(files[0], password)
	if err == nil {
		return held{key, append([]*x509.Certificate{leaf}, chain...)}, nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return held{}, errors.New("its password is another one")
	}
	trusted, trustErr := pkcs12.DecodeTrustStore(files[0], password)
	if trustErr != nil {
		return held{}, fmt.Errorf("it is no PKCS12 that can be read: %w", err)
	}
	return held{nil, trusted}, nil
}
