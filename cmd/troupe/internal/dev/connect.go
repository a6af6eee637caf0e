package dev

import (
	"fmt"
	"os"
	"strings"
)

// Door is where and how clients connect that prove who they are, as programs are told of it.
type Door struct {
	Bootstrap  string `json:"bootstrap_servers"` // with commas
	Protocol   string `json:"security_protocol"`
	Authority  string `json:"ca,omitempty"`       // the file of who signed the nodes' certificate
	User       string `json:"user,omitempty"`     // of the mechanism SCRAM-SHA-512
	Password   string `json:"password,omitempty"` // this user's
	Java       string `json:"java"`               // the file of what a client in Java is configured by
	Librdkafka string `json:"librdkafka"`         // the same for one of librdkafka
}

// door is that of nodes, whose addresses are given.
func (s *Secure) door(addresses []string) Door {
	d := Door{Bootstrap: strings.Join(addresses, ","), Protocol: s.asks.Listener(), Java: s.at(javaFile), Librdkafka: s.at(rdkafkaFile)}
	if s.asks.TLS {
		d.Authority = s.at(authorityFile)
	}
	if s.asks.SASL {
		user := s.users[len(s.users)-1]
		d.User, d.Password = user.Name, user.Password
	}
	return d
}

// Clients writes what clients need to connect to a node, whose port is given, and says how.
func (s *Secure) Clients(port int) (string, error) {
	d := s.door([]string{fmt.Sprintf("127.0.0.1:%d", port+securePort)})
	java, rdkafka := d.configurations()
	for name, text := range map[string]string{javaFile: java, rdkafkaFile: rdkafka} {
		if err := os.WriteFile(s.at(name), []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	return s.says(d), nil
}

// configurations are what clients are configured by.
func (d Door) configurations() (java, rdkafka string) {
	java = fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=%s\n", d.Bootstrap, d.Protocol)
	rdkafka = java
	if d.Authority != "" {
		java += fmt.Sprintf("ssl.truststore.type=PEM\nssl.truststore.location=%s\n", d.Authority)
		rdkafka += fmt.Sprintf("ssl.ca.location=%s\n", d.Authority)
	}
	if d.User != "" {
		java += fmt.Sprintf("sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";\n", d.User, d.Password)
		// Before 2.6.1, as in Debian's kcat, librdkafka repeats its nonce and cannot log in by SCRAM.
		rdkafka += fmt.Sprintf("sasl.mechanism=PLAIN\nsasl.username=%s\nsasl.password=%s\n", d.User, d.Password)
	}
	return java, rdkafka
}

// says tells a person how to connect.
func (s *Secure) says(d Door) string {
	with, users := "TLS", ""
	if s.asks.SASL {
		users = fmt.Sprintf("; users and passwords in %s", s.at(usersFile))
		if with = "a password"; s.asks.TLS {
			with = "TLS and a password"
		}
	}
	franz := fmt.Sprintf("kgo.SeedBrokers(%q)", d.Bootstrap)
	if s.asks.TLS {
		franz += fmt.Sprintf(", // pool: %s\n              kgo.DialTLSConfig(&tls.Config{RootCAs: pool})", d.Authority)
	}
	if s.asks.SASL {
		franz += fmt.Sprintf(",\n              kgo.SASL(scram.Auth{User: %q, Pass: password}.AsSha512Mechanism())", d.User)
	}
	text := fmt.Sprintf(`
With %s, at %s (port +%d of each node%s):
  kafka-console-producer.sh --bootstrap-server %[2]s --producer.config %[5]s --topic greetings
  echo hello | kcat -F %[6]s -t greetings -P
  librdkafka: the lines of %[6]s
  franz-go:   %[7]s
`, with, d.Bootstrap, securePort, users, d.Java, d.Librdkafka, franz)
	if s.asks.ACLs {
		text += fmt.Sprintf(`The plain ports are for this machine alone, and may do everything. What is named in an ACL is for those it names:
  troupe acl create --allow %s --operation all --topic greetings
`, d.User)
	}
	return text
}
