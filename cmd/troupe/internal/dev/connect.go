package dev

import (
	"fmt"
	"os"
	"strings"
)

// SecureEndpoint describes how clients connect to the TLS or SASL listeners.
type SecureEndpoint struct {
	Bootstrap  string `json:"bootstrap_servers"` // comma-separated
	Protocol   string `json:"security_protocol"`
	CAFile     string `json:"ca,omitempty"`       // path of the CA certificate
	User       string `json:"user,omitempty"`     // SCRAM-SHA-512 user name
	Password   string `json:"password,omitempty"` // password of User
	Java       string `json:"java"`               // path of the Java client configuration
	Librdkafka string `json:"librdkafka"`         // path of the librdkafka configuration
}

// endpoint returns the connection details for the given secure listener addresses.
func (s *Credentials) endpoint(addresses []string) SecureEndpoint {
	d := SecureEndpoint{
		Bootstrap:  strings.Join(addresses, ","),
		Protocol:   s.options.Protocol(),
		Java:       s.path(javaFile),
		Librdkafka: s.path(rdkafkaFile),
	}
	if s.options.TLS {
		d.CAFile = s.path(caFile)
	}
	if s.options.SASL {
		user := s.users[len(s.users)-1]
		d.User, d.Password = user.Name, user.Password
	}
	return d
}

// WriteClientConfigs writes client configuration files for the node with the given plaintext port,
// and returns connection instructions.
func (s *Credentials) WriteClientConfigs(port int) (string, error) {
	d := s.endpoint([]string{fmt.Sprintf("127.0.0.1:%d", port+securePortOffset)})
	java, rdkafka := d.clientConfigs()
	for name, text := range map[string]string{javaFile: java, rdkafkaFile: rdkafka} {
		if err := os.WriteFile(s.path(name), []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	return s.connectionHelp(d), nil
}

// clientConfigs returns the contents of the Java and librdkafka configuration files.
func (d SecureEndpoint) clientConfigs() (java, rdkafka string) {
	java = fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=%s\n", d.Bootstrap, d.Protocol)
	rdkafka = java
	if d.CAFile != "" {
		java += fmt.Sprintf("ssl.truststore.type=PEM\nssl.truststore.location=%s\n", d.CAFile)
		rdkafka += fmt.Sprintf("ssl.ca.location=%s\n", d.CAFile)
	}
	if d.User != "" {
		java += fmt.Sprintf(
			"sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";\n",
			d.User, d.Password)
		// Before 2.6.1, as in Debian's kcat, librdkafka repeats its nonce and cannot log in by SCRAM.
		rdkafka += fmt.Sprintf("sasl.mechanism=PLAIN\nsasl.username=%s\nsasl.password=%s\n", d.User, d.Password)
	}
	return java, rdkafka
}

// connectionHelp returns human-readable connection instructions.
func (s *Credentials) connectionHelp(d SecureEndpoint) string {
	with, users := "TLS", ""
	if s.options.SASL {
		users = fmt.Sprintf("; users and passwords in %s", s.path(usersFile))
		if with = "a password"; s.options.TLS {
			with = "TLS and a password"
		}
	}
	franz := fmt.Sprintf("kgo.SeedBrokers(%q)", d.Bootstrap)
	if s.options.TLS {
		franz += fmt.Sprintf(", // pool: %s\n              kgo.DialTLSConfig(&tls.Config{RootCAs: pool})", d.CAFile)
	}
	if s.options.SASL {
		franz += fmt.Sprintf(",\n              kgo.SASL(scram.Auth{User: %q, Pass: password}.AsSha512Mechanism())",
			d.User)
	}
	text := fmt.Sprintf(`
Connect with %s at %s (each node's port +%d%s):
  kafka-console-producer.sh --bootstrap-server %[2]s --producer.config %[5]s --topic greetings
  echo hello | kcat -F %[6]s -t greetings -P
  librdkafka: use the settings in %[6]s
  franz-go:   %[7]s
`, with, d.Bootstrap, securePortOffset, users, d.Java, d.Librdkafka, franz)
	if s.options.ACLs {
		text += fmt.Sprintf(
			`The plaintext listeners accept only local connections and have full access. To restrict a resource to a user, create an ACL:
  troupe acl create --allow %s --operation all --topic greetings
`, d.User)
	}
	return text
}
