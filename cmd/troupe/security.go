package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// checkSecurity validates the client authentication, peer TLS and audit settings, including the
// files they refer to. It writes authentication warnings, such as ignored JAAS options, to
// warnings.
//
// The error for an insecure listener lists the remedies. A start and --check-config share this
// check, which precedes the creation of the data directory, and both exit with code 78 if it fails.
func checkSecurity(c *config.Config, warnings io.Writer) (startup.Result, error) {
	listeners, err := c.AllListeners().Check(authn.Options{
		Settings: c.Kafka, HTTPS: c.HTTPS || c.RegistryServer.HTTPS,
		DataDir: c.DataDir, Logger: slog.New(warningHandler{out: warnings}),
	}, startup.Remedies{
		Clients: fmt.Sprintf(insecureClientListenerHelp, c.NodeID),
		Peers:   fmt.Sprintf(insecurePeerListenerHelp, c.NodeID),
	})
	for _, w := range listeners.Warnings {
		fmt.Fprintln(warnings, "warning:", w)
	}

	_, peerErr := loadPeerIdentity(c.PeerTLS, metadata.NodeID(c.NodeID))
	_, auditErr := auditOptions(c)
	return listeners, errors.Join(err, peerErr, auditErr)
}

// warningHandler is a slog.Handler that prints warnings in the format of --check-config.
type warningHandler struct {
	out   io.Writer
	attrs []slog.Attr
}

func (warningHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (h warningHandler) WithGroup(string) slog.Handler { return h }

func (h warningHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningHandler{out: h.out, attrs: slices.Concat(h.attrs, attrs)}
}

func (h warningHandler) Handle(_ context.Context, r slog.Record) error {
	_, err := fmt.Fprintln(h.out, "warning:", r.Message, slices.AppendSeq(slices.Clone(h.attrs), r.Attrs))
	return err
}

// auditOptions parses the audit log settings.
func auditOptions(c *config.Config) (audit.Options, error) {
	allowed, err := audit.ParseOperations(c.AuditAllowed)
	if err != nil {
		err = fmt.Errorf("audit.allowed.operations: %w", err)
	}
	return audit.Options{File: c.AuditLog, Allowed: allowed}, err
}

// peerTLSStages maps the values of peer.tls.stage to transport stages.
var peerTLSStages = map[string]transport.Stage{
	"required": transport.TLSRequired,
	"offered":  transport.TLSOffered,
	"accepted": transport.TLSAccepted,
}

// loadPeerIdentity loads the node's peer certificate, or returns nil if peer TLS is disabled. The
// source reloads changed files only if peers would accept the new identity.
func loadPeerIdentity(c config.PeerTLS, self metadata.NodeID) (*certs.Source, error) {
	if c.Certificate == "" && c.CAFile == "" {
		return nil, nil
	}
	if c.Certificate == "" || c.CAFile == "" {
		return nil, errors.New("peer.tls.certificate and peer.tls.ca must be set together")
	}

	source, err := certs.Open("peer.tls", certs.Stores{
		Keys:  certs.Store{Location: c.Certificate, KeyPassword: c.KeyPassword},
		Trust: certs.Store{Location: c.CAFile},
	})
	source.SetValidator(func(now, next *certs.Identity) error {
		return transport.ValidateReplacement(now, next, self)
	})
	return source, err
}

const insecureClientListenerHelp = "" +
	`  - Require TLS and passwords: run "troupe tls init", then "troupe tls node %d --host NAME", and configure a SASL_SSL
    listener as in https://github.com/troupe-mq/troupe/blob/main/docs/guides/deployment.md
  - Accept only local clients: --listeners PLAINTEXT://localhost:9092
` + allowInsecureHelp

const insecurePeerListenerHelp = "" +
	`  - Enable mutual TLS: run "troupe tls init" once per cluster, then "troupe tls node %d". Set peer.tls.certificate
    and peer.tls.ca as printed, and leave peer.tls.stage at required.
  - If all nodes run on this machine, bind control.listen and bulk.listen to localhost.
` + allowInsecureHelp

const allowInsecureHelp = `  - Allow unauthenticated access: security.insecure: true (--security.insecure=true, TROUPE_SECURITY_INSECURE=true)`
