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
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// SecurityOptions configures each node's only client listener. With any of them, the nodes use
// mutual TLS, because their peer ports would otherwise bypass that listener.
type SecurityOptions struct {
	TLS  bool
	SASL bool
	ACLs bool // enforce ACLs
}

// Protocol returns the Kafka security protocol of the listener.
func (o SecurityOptions) Protocol() string {
	switch {
	case o.TLS && o.SASL:
		return "SASL_SSL"
	case o.SASL:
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

// File names in the credentials directory.
const (
	caFile      = "ca.crt"
	nodeFile    = "node.pem"
	peerFile    = "peer.pem"
	peerCAFile  = "peer-ca.crt"
	cliFile     = "admin.env"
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
	text, err := textfile.ReadFile(s.path(usersFile)) // generate writes this file last.
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.generate(); err != nil {
			return nil, err
		}
		text, err = textfile.ReadFile(s.path(usersFile))
	}

	if err == nil {
		s.users, err = authn.ReadUsers(text)
	}
	if err == nil && len(s.users) == 0 {
		err = fmt.Errorf("no users in %s: delete the directory to regenerate the credentials", s.path(usersFile))
	}
	if err == nil {
		err = s.ensurePeerCertificate()
	}
	return s, err
}

// ensurePeerCertificate generates the certificate that the nodes share for mutual TLS, unless it
// exists.
func (c *Credentials) ensurePeerCertificate() error {
	if _, err := os.Stat(c.path(peerFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	return c.issue("troupe dev peers", peerCAFile, peerFile, certs.Request{
		Name: "peer", URI: certs.Member{Cluster: "dev", Node: certs.AnyNode}.URI().String(),
	})
}

// issue writes the certificate of a new CA to caName, and then the key and certificate that it
// issues for r to keyName.
func (c *Credentials) issue(authorityName, caName, keyName string, r certs.Request) error {
	authority, err := certs.NewAuthority(authorityName)
	if err != nil {
		return err
	}
	certificate, key, err := authority.Issue(r)
	if err != nil {
		return err
	}

	ca, _ := authority.PEM()
	if err := os.WriteFile(c.path(caName), ca, 0o600); err != nil {
		return err
	}
	return os.WriteFile(c.path(keyName), append(key, certificate...), 0o600)
}

func (c *Credentials) path(file string) string { return filepath.Join(c.dir, file) }

func (c *Credentials) generate() error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	request := certs.Request{Name: "broker", Hosts: []string{"localhost", "127.0.0.1", "::1"}}
	if err := c.issue("troupe dev", caFile, nodeFile, request); err != nil {
		return err
	}

	users := ""
	for _, name := range []string{"admin", "alice"} {
		var secret [12]byte
		rand.Read(secret[:]) // never fails
		users += name + ":" + hex.EncodeToString(secret[:]) + "\n"
	}
	return os.WriteFile(c.path(usersFile), []byte(users), 0o600)
}

// nodeSettings returns the name=value security settings for the node with the given Kafka port.
func (c *Credentials) nodeSettings(port int) []string {
	listeners := fmt.Sprintf("%s://127.0.0.1:%d", c.options.Protocol(), port)
	all := []string{
		"listeners=" + listeners, "advertised.listeners=" + listeners,
		"peer.tls.certificate=" + c.path(peerFile), "peer.tls.ca=" + c.path(peerCAFile),
	}

	if c.options.TLS {
		all = append(all, "ssl.keystore.location="+c.path(nodeFile))
	}
	if c.options.SASL {
		all = append(all, "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
			"sasl.scram.bootstrap.users.file="+c.path(usersFile))
	}
	if c.options.ACLs {
		all = append(all, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:admin", "allow.everyone.if.no.acl.found=true")
	} else {
		// The flags of each run decide, also for data that an earlier run protected with ACLs.
		all = append(all, "security.insecure=true")
	}
	return all
}
