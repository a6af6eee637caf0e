package dev

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
)

// Asks are what a second listener of every node asks of clients; without TLS and SASL there is
// none.
type Asks struct {
	TLS  bool
	SASL bool
	ACLs bool // who may do what is looked up, on every listener
}

// Listener is what Kafka calls such a listener.
func (a Asks) Listener() string {
	switch {
	case a.TLS && a.SASL:
		return "SASL_SSL"
	case a.SASL:
		return "SASL_PLAINTEXT"
	}
	return "SSL"
}

// Secure is what a cluster on this machine has for a listener with TLS or passwords: an authority,
// a certificate for all nodes and users, in a directory where the next run finds them again.
type Secure struct {
	asks  Asks
	dir   string
	users []authn.User
}

// securePort is where that listener is, from a node's port on.
const securePort = 4

// Names of the files of a Secure.
const (
	authorityFile = "ca.crt"
	nodeFile      = "node.pem"
	usersFile     = "users"
	javaFile      = "java.properties"
	rdkafkaFile   = "librdkafka.conf"
)

// NewSecure finds what there is in a directory, or makes it.
func NewSecure(dir string, asks Asks) (*Secure, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s := &Secure{asks: asks, dir: dir}
	text, err := os.ReadFile(s.at(usersFile)) // the last that is written
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.make(); err != nil {
			return nil, err
		}
		text, err = os.ReadFile(s.at(usersFile))
	}
	if err == nil {
		s.users, err = authn.ReadUsers(text)
	}
	if err == nil && len(s.users) == 0 {
		err = fmt.Errorf("there is no user in %s: delete the directory, and it is made anew", s.at(usersFile))
	}
	return s, err
}

func (s *Secure) at(file string) string { return filepath.Join(s.dir, file) }

func (s *Secure) make() error {
	authority, err := certs.NewAuthority("troupe dev")
	if err != nil {
		return err
	}
	certificate, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"localhost", "127.0.0.1", "::1"}})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	ca, _ := authority.PEM()
	users := ""
	for _, name := range []string{"admin", "alice"} {
		var secret [12]byte
		rand.Read(secret[:]) // never fails
		users += name + ":" + hex.EncodeToString(secret[:]) + "\n"
	}
	for _, f := range []struct {
		name string
		text []byte
	}{{authorityFile, ca}, {nodeFile, append(key, certificate...)}, {usersFile, []byte(users)}} {
		if err := os.WriteFile(s.at(f.name), f.text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// settings are a node's, whose port is given, as name=value.
func (s *Secure) settings(port int) []string {
	listeners := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,%s://127.0.0.1:%d", port, s.asks.Listener(), port+securePort)
	all := []string{"listeners=" + listeners, "advertised.listeners=" + listeners}
	if s.asks.TLS {
		all = append(all, "ssl.keystore.location="+s.at(nodeFile))
	}
	if s.asks.SASL {
		all = append(all, "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN", "sasl.scram.first.users.file="+s.at(usersFile))
	}
	if s.asks.ACLs {
		all = append(all, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:admin;User:ANONYMOUS", "allow.everyone.if.no.acl.found=true")
	}
	return all
}
