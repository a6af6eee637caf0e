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

// SecurityOptions configures the additional listener that each node opens if TLS or SASL is
// enabled.
type SecurityOptions struct {
	TLS  bool
	SASL bool
	ACLs bool // enforce ACLs on all listeners
}

// Protocol returns the Kafka security protocol of the listener.
func (a SecurityOptions) Protocol() string {
	switch {
	case a.TLS && a.SASL:
		return "SASL_SSL"
	case a.SASL:
		return "SASL_PLAINTEXT"
	}
	return "SSL"
}

// Credentials holds the CA, shared node certificate and users of a development cluster. They are
// stored in a directory and reused across runs.
type Credentials struct {
	options SecurityOptions
	dir     string
	users   []authn.User
}

// securePortOffset is the offset of the secure listener from the node's Kafka port.
const securePortOffset = 4

// File names in the credentials directory.
const (
	caFile      = "ca.crt"
	nodeFile    = "node.pem"
	usersFile   = "users"
	javaFile    = "java.properties"
	rdkafkaFile = "librdkafka.conf"
)

// LoadOrCreateCredentials loads the credentials in dir, generating them if they do not exist.
func LoadOrCreateCredentials(dir string, options SecurityOptions) (*Credentials, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s := &Credentials{options: options, dir: dir}
	text, err := os.ReadFile(s.path(usersFile)) // generate writes this file last.
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.generate(); err != nil {
			return nil, err
		}
		text, err = os.ReadFile(s.path(usersFile))
	}
	if err == nil {
		s.users, err = authn.ReadUsers(text)
	}
	if err == nil && len(s.users) == 0 {
		err = fmt.Errorf("no users in %s: delete the directory to regenerate the credentials", s.path(usersFile))
	}
	return s, err
}

func (s *Credentials) path(file string) string { return filepath.Join(s.dir, file) }

func (s *Credentials) generate() error {
	authority, err := certs.NewAuthority("troupe dev")
	if err != nil {
		return err
	}
	certificate, key, err := authority.Issue(certs.Request{
		Name: "broker", Hosts: []string{"localhost", "127.0.0.1", "::1"},
	})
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
	}{{caFile, ca}, {nodeFile, append(key, certificate...)}, {usersFile, []byte(users)}} {
		if err := os.WriteFile(s.path(f.name), f.text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// nodeSettings returns the name=value security settings for the node with the given Kafka port.
func (s *Credentials) nodeSettings(port int) []string {
	listeners := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,%s://127.0.0.1:%d", port, s.options.Protocol(),
		port+securePortOffset)
	all := []string{"listeners=" + listeners, "advertised.listeners=" + listeners}
	if s.options.TLS {
		all = append(all, "ssl.keystore.location="+s.path(nodeFile))
	}
	if s.options.SASL {
		all = append(all, "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
			"sasl.scram.first.users.file="+s.path(usersFile))
	}
	if s.options.ACLs {
		all = append(all, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:admin;User:ANONYMOUS", "allow.everyone.if.no.acl.found=true")
	}
	return all
}
