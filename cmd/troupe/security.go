package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// checkSecurity validates the client authentication, peer TLS and audit settings, including the
// files they refer to. It writes authentication warnings, such as ignored JAAS options, to warnings.
func checkSecurity(c *config.Config, warnings io.Writer) error {
	var names []string
	for _, l := range c.Listeners {
		names = append(names, l.Name)
	}
	s, err := authn.New(authn.Options{
		Listeners: names, Settings: c.Kafka, HTTPS: c.HTTPS || c.RegistryServer.HTTPS,
		DataDir: c.DataDir, Logger: slog.New(warningHandler{warnings, nil}),
	})
	if err == nil {
		err = checkInsecureListeners(c, s)
	}
	_, peerErr := loadPeerIdentity(c.PeerTLS, metadata.NodeID(c.NodeID))
	_, auditErr := auditOptions(c)
	return errors.Join(err, peerErr, auditErr)
}

// warningHandler is a slog.Handler that prints warnings in the format of --check-config.
type warningHandler struct {
	out   io.Writer
	attrs []slog.Attr
}

func (warningHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (h warningHandler) WithGroup(string) slog.Handler { return h }

func (h warningHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningHandler{h.out, slices.Concat(h.attrs, attrs)}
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
		Keys: certs.Store{Location: c.Certificate, KeyPassword: c.KeyPassword}, Trust: certs.Store{Location: c.CAFile},
	})
	source.SetValidator(func(now, next *certs.Identity) error { return transport.ValidateReplacement(now, next, self) })
	return source, err
}

// checkInsecureListeners checks for externally reachable client and peer listeners without
// authentication.
func checkInsecureListeners(c *config.Config, s *authn.Security) error {
	var insecure []string
	for _, l := range c.Listeners {
		if !l.IsLoopback() && !s.Listener(l.Name).RequiresAuthentication() {
			insecure = append(insecure, l.Name+"://"+l.Listen)
		}
	}
	return errors.Join(rejectInsecure(c, insecure, insecureClientListenerHelp),
		rejectInsecure(c, c.InsecurePeerListeners(), insecurePeerListenerHelp))
}

// rejectInsecure returns an error if a new node has insecure listeners. An existing node only gets
// a warning, so that an upgrade does not lock out its clients and peers (ADR 23). errFormat takes
// the problem description and the node ID.
func rejectInsecure(c *config.Config, insecure []string, errFormat string) error {
	if len(insecure) == 0 || c.Insecure {
		return nil
	}
	problem := fmt.Sprintf("no authentication on externally reachable %s", strings.Join(insecure, " and "))
	if !isNewDataDir(c.DataDir) {
		c.Warnings = append(c.Warnings,
			problem+": create certificates with 'troupe tls init' and 'troupe tls node', or set "+
				"security.insecure to true if this is intended")
		return nil
	}
	return fmt.Errorf(errFormat, problem, c.NodeID)
}

const insecureClientListenerHelp = `listeners: %s. To start a new node, do one of the following:
  - Require client certificates: run "troupe tls init", then "troupe tls node %d --host NAME", and apply the printed settings.
    For passwords, see https://github.com/troupe-mq/troupe/blob/main/docs/guides/security.md
  - Accept only local clients: --listeners PLAINTEXT://localhost:9092
` + allowInsecureHelp

const insecurePeerListenerHelp = `peer connections: %s. Any host that connects can read and modify all data. To start a new node, do one of the following:
  - Enable mutual TLS: run "troupe tls init" once per cluster, then "troupe tls node %d". Set peer.tls.certificate
    and peer.tls.ca as printed, and leave peer.tls.stage at required.
  - If all nodes run on this machine, bind control.listen and bulk.listen to localhost.
` + allowInsecureHelp

const allowInsecureHelp = `  - Allow unauthenticated access: security.insecure: true (--security.insecure=true, TROUPE_SECURITY_INSECURE=true)`

// isNewDataDir reports whether dir contains neither a store nor a quarantined store. It returns
// false for an unreadable directory, which is reported when the store is opened.
func isNewDataDir(dir string) bool {
	found, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(found, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "store") })
}
