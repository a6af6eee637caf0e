package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync/atomic"
)

// ClientTrust tracks whether a listener still trusts the client certificate of an open connection,
// because TLS verifies it only in the handshake. It is safe for concurrent use.
type ClientTrust struct {
	listener      *tls.Config
	leaf          *x509.Certificate
	intermediates [][]byte
	verifiedBy    atomic.Pointer[x509.CertPool] // nil before the first Check
}

// NewClientTrust returns the ClientTrust of a connection that listener has accepted. It returns nil
// if the client sent no certificate, or if the listener's CAs cannot change.
func NewClientTrust(listener *tls.Config, state tls.ConnectionState) *ClientTrust {
	if len(state.PeerCertificates) == 0 || listener.GetConfigForClient == nil {
		return nil
	}

	t := &ClientTrust{listener: listener, leaf: state.PeerCertificates[0]}
	for _, c := range state.PeerCertificates[1:] {
		t.intermediates = append(t.intermediates, c.Raw)
	}
	return t
}

// Check returns an error if the listener's CAs have changed and do not verify the certificate, or
// if its new truststore is unusable. t may be nil.
func (t *ClientTrust) Check() error {
	if t == nil {
		return nil
	}

	current, err := t.listener.GetConfigForClient(nil)
	if err != nil {
		return err
	}
	previous := t.verifiedBy.Load()
	if previous == current.ClientCAs {
		return nil
	}

	// Reloading the keystore creates an equal pool.
	if !current.ClientCAs.Equal(previous) {
		if err := Verify(t.leaf, t.intermediates, current.ClientCAs); err != nil {
			return fmt.Errorf("the client certificate is no longer trusted: %w", err)
		}
	}
	t.verifiedBy.Store(current.ClientCAs)
	return nil
}
