package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// configureAuth sets the SASL and TLS options specified by the environment. See
// e2e/clients/login_test.go.
func configureAuth(config *sarama.Config) error {
	mechanism := os.Getenv("SASL_MECHANISM")
	if mechanism == "" {
		return nil
	}

	ca, err := os.ReadFile(os.Getenv("SSL_CA"))
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)

	net := &config.Net
	net.TLS.Enable = true
	net.TLS.Config = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}

	net.SASL.Enable = true
	net.SASL.Mechanism = sarama.SASLMechanism(mechanism)
	net.SASL.User = os.Getenv("SASL_USER")
	net.SASL.Password = os.Getenv("SASL_PASSWORD")
	net.SASL.TokenProvider = envTokenProvider{}
	net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if mechanism == sarama.SASLTypeSCRAMSHA512 {
			return &scramClient{hash: scram.SHA512}
		}
		return &scramClient{hash: scram.SHA256}
	}
	return nil
}

type envTokenProvider struct{}

func (envTokenProvider) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: os.Getenv("SASL_TOKEN")}, nil
}

// scramClient implements sarama.SCRAMClient, following Sarama's examples.
type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (c *scramClient) Begin(user, password, authz string) error {
	client, err := c.hash.NewClient(user, password, authz)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
