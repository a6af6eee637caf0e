package main

import (
	"errors"
	"fmt"
	"io/fs"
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

// checkSecurity tells what is wrong with how clients and peers are to prove who they are,
// certificates and other files included.
func checkSecurity(c *config.Config) error {
	var names []string
	for _, l := range c.Listeners {
		names = append(names, l.Name)
	}
	s, err := authn.New(authn.Options{Listeners: names, Settings: c.Kafka, HTTPS: c.HTTPS})
	if err == nil {
		err = checkOpenDoors(c, s)
	}
	_, between := peerIdentity(c.PeerTLS, metadata.NodeID(c.NodeID))
	_, audited := auditOptions(c)
	return errors.Join(err, between, audited)
}

// auditOptions are what is written of who may do what.
func auditOptions(c *config.Config) (audit.Options, error) {
	allowed, err := audit.ParseOperations(c.AuditAllowed)
	if err != nil {
		err = fmt.Errorf("audit.allowed: %w", err)
	}
	return audit.Options{File: c.AuditLog, Allowed: allowed}, err
}

// stages are the values of peer.tls.stage.
var stages = map[string]transport.Stage{"required": transport.Required, "offered": transport.Offered, "accepted": transport.Accepted}

// peerIdentity reads what the node proves to its peers with who it is; nil if they do without. It
// follows its files for as long as the peers would take what is in them.
func peerIdentity(c config.PeerTLS, self metadata.NodeID) (*certs.Source, error) {
	if c.Certificate == "" && c.CAFile == "" {
		return nil, nil
	}
	if c.Certificate == "" || c.CAFile == "" {
		return nil, errors.New("peer.tls.certificate and peer.tls.authorities belong together: one of them is not set")
	}
	source, err := certs.Open("peer.tls", certs.Stores{
		Keys: certs.Store{Location: c.Certificate, KeyPassword: c.KeyPassword}, Trust: certs.Store{Location: c.CAFile},
	})
	source.Accept(func(now, next *certs.Identity) error { return transport.Replaces(now, next, self) })
	return source, err
}

// checkOpenDoors looks for listeners that others reach and that ask nobody who they are, those for
// peers among them.
func checkOpenDoors(c *config.Config, s *authn.Security) error {
	var open []string
	for _, l := range c.Listeners {
		if !l.IsLoopback() && !s.Listener(l.Name).Asks() {
			open = append(open, l.Name+"://"+l.Listen)
		}
	}
	return errors.Join(refuseOpen(c, open, openToClients), refuseOpen(c, c.InsecurePeerListeners(), openToPeers))
}

// refuseOpen keeps a new node from starting with open doors; one that has been in a cluster is
// warned, as it has clients and peers that would be locked out by an upgrade (ADR 38). refusal
// takes what is wrong and the node's id.
func refuseOpen(c *config.Config, open []string, refusal string) error {
	if len(open) == 0 || c.Insecure {
		return nil
	}
	what := fmt.Sprintf("others reach %s, and nobody is asked there who they are", strings.Join(open, " and "))
	if !fresh(c.DataDir) {
		c.Warnings = append(c.Warnings, what+": 'troupe tls init' and 'troupe tls node' make what is needed to ask; or set security.insecure to true if it is meant so")
		return nil
	}
	return fmt.Errorf(refusal, what, c.NodeID)
}

const openToClients = `listeners: %s. A new node does not start like that. Either
  let in who has a certificate: run "troupe tls init", then "troupe tls node %d --host NAME", and set what that prints
  (for passwords see https://github.com/troupe-mq/troupe/blob/main/docs/operate/security.md);
  or listen for this machine alone: --listeners PLAINTEXT://localhost:9092;
` + meantSo

const openToPeers = `links between nodes: %s. Who connects there can read and change everything, and a new node does not start like that. Either
  have nodes prove who they are: run "troupe tls init" once for the cluster, then "troupe tls node %d", and set peer.tls.certificate
  and peer.tls.authorities as that prints them, with peer.tls.stage left at required;
  or, if all nodes are on this machine, give control.listen and bulk.listen addresses on localhost;
` + meantSo

const meantSo = `  or say that it is meant so: security.insecure: true (--security.insecure=true, TROUPE_SECURITY_INSECURE=true)`

// fresh reports whether no node has ever had its store in a directory, a damaged one that was set
// aside included. What cannot be read is for the store to complain about.
func fresh(dir string) bool {
	found, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(found, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "store") })
}
