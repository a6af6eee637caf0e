package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// authOptions returns the SASL and TLS options specified by the environment. See
// e2e/clients/login_test.go.
func authOptions() ([]kgo.Opt, error) {
	name := os.Getenv("SASL_MECHANISM")
	if name == "" {
		return nil, nil
	}

	ca, err := os.ReadFile(os.Getenv("SSL_CA"))
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)

	user, password := os.Getenv("SASL_USER"), os.Getenv("SASL_PASSWORD")
	auth := scram.Auth{User: user, Pass: password, IsToken: os.Getenv("SASL_BY_TOKEN") == "true"}
	mechanism := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": auth.AsSha256Mechanism(),
		"SCRAM-SHA-512": auth.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: os.Getenv("SASL_TOKEN")}.AsMechanism(),
	}[name]
	return []kgo.Opt{
		kgo.SASL(mechanism), kgo.DialTLSConfig(&tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}),
	}, nil
}
