package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// authorityDir is a directory with an authority: what issues certificates in authorityKey, and in
// authorityFile whom nodes are to trust, which are several while one takes another's place.
type authorityDir string

func (d authorityDir) path(name string) string { return filepath.Join(string(d), name) }

const (
	authorityFile = "ca.crt"
	authorityKey  = "ca.key"
)

func tlsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "tls", Short: "Certificates for clusters that have no authority of their own", Long: tlsHelp,
		Example: "  troupe tls init --cluster orders\n  troupe tls node 1 --host kafka-1.example.com\n  troupe tls user alice",
	}
	dir := c.PersistentFlags().String("dir", "tls", "where authority and certificates are")
	at := func() authorityDir { return authorityDir(*dir) }
	c.AddCommand(tlsInit(at), tlsNode(at), tlsUser(at), tlsRenew(at), tlsForget(at))
	return c
}

const tlsHelp = `Makes a small authority and the certificates that it issues: for nodes, which prove with them who they are to
each other and to clients, and for clients that log in by certificate.

Keep the directory where nobody else gets at it, not on the nodes. A node needs three files of it: ca.crt, and
node-N.crt and node-N.key (peer.tls.certificate and peer.tls.authorities). Nodes read them again when they change.

The authority is replaced without a restart: 'troupe tls renew-authority', give ca.crt to all nodes; 'troupe tls node'
for each, give it its files; 'troupe tls forget-old-authority', give ca.crt to all nodes again.`

func tlsInit(at func() authorityDir) *cobra.Command {
	var cluster string
	c := &cobra.Command{Use: "init", Short: "Make the authority", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		d := at()
		if _, err := os.Stat(d.path(authorityKey)); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("there is an authority in %s already: 'troupe tls renew-authority' replaces it without an interruption", d)
		}
		a, err := certs.NewAuthority(cluster)
		if err != nil {
			return err
		}
		if err := d.keep(a, nil); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "The authority of the cluster %q is in %s. Next, for each node: troupe tls node N --host NAME\n", cluster, d)
		return nil
	}}
	c.Flags().StringVar(&cluster, "cluster", "troupe", "name of the cluster; nodes of another one are refused, whoever issued their certificates")
	return c
}

func tlsNode(at func() authorityDir) *cobra.Command {
	var hosts []string
	var days int
	c := &cobra.Command{Use: "node N", Short: "Issue the certificate of a node", Args: cobra.ExactArgs(1), RunE: func(c *cobra.Command, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 0 {
			return fmt.Errorf("%q is no node.id", args[0])
		}
		d := at()
		a, err := d.authority()
		if err != nil {
			return err
		}
		m := certs.Member{Cluster: a.Certificate.Subject.CommonName, Node: metadata.NodeID(id)}
		name := "node-" + args[0]
		return d.issue(c, a, name, certs.Request{Name: name, Hosts: hosts, URI: m.URI().String(), Life: daysLong(days)},
			fmt.Sprintf(nodeSettings, d.path(name+".crt"), d.path(name+".key"), d.path(authorityFile)))
	}}
	c.Flags().StringSliceVar(&hosts, "host", []string{"localhost", "127.0.0.1"}, "name or address by which clients reach the node; may be repeated")
	c.Flags().IntVar(&days, "days", 365, "how long the certificate lasts")
	return c
}

// nodeSettings are those of a node that lets in who has a certificate, peers and clients.
const nodeSettings = `Set on the node, where its files are:

listeners: SSL://:9092
ssl.client.auth: required
ssl.keystore.location: %[1]s,%[2]s
ssl.truststore.location: %[3]s
peer.tls.certificate: %[1]s,%[2]s
peer.tls.authorities: %[3]s

A client gets its certificate by: troupe tls user NAME
`

func tlsUser(at func() authorityDir) *cobra.Command {
	var days int
	c := &cobra.Command{Use: "user NAME", Short: "Issue the certificate of a client", Args: cobra.ExactArgs(1), RunE: func(c *cobra.Command, args []string) error {
		d := at()
		a, err := d.authority()
		if err != nil {
			return err
		}
		if filepath.Base(args[0]) != args[0] || args[0] == "." || args[0] == ".." {
			return fmt.Errorf("%q cannot be the name of a file", args[0])
		}
		return d.issue(c, a, "user-"+args[0], certs.Request{Name: args[0], Life: daysLong(days)}, "Its principal is User:CN="+args[0]+"\n")
	}}
	c.Flags().IntVar(&days, "days", 365, "how long the certificate lasts")
	return c
}

func tlsRenew(at func() authorityDir) *cobra.Command {
	return &cobra.Command{Use: "renew-authority", Short: "Make the next authority, trusted beside the one before", Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		d := at()
		old, err := d.authority()
		if err != nil {
			return err
		}
		trusted, err := os.ReadFile(d.path(authorityFile))
		if err != nil {
			return err
		}
		next, err := certs.NewAuthority(old.Certificate.Subject.CommonName)
		if err != nil {
			return err
		}
		if err := d.keep(next, trusted); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "Now, each on all nodes before the next:\n 1. give them %s\n 2. 'troupe tls node N', and give each its files\n 3. 'troupe tls forget-old-authority', and give them %[1]s again\n", d.path(authorityFile))
		return nil
	}}
}

func tlsForget(at func() authorityDir) *cobra.Command {
	return &cobra.Command{Use: "forget-old-authority", Short: "Trust the newest authority alone", Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error {
		a, err := at().authority()
		if err != nil {
			return err
		}
		return at().keep(a, nil)
	}}
}

func daysLong(days int) time.Duration { return time.Duration(days) * 24 * time.Hour }

// authority reads the newest authority of the directory.
func (d authorityDir) authority() (*certs.Authority, error) {
	text, err := os.ReadFile(d.path(authorityKey))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no authority in %s: make one with 'troupe tls init'", d)
	}
	if err != nil {
		return nil, err
	}
	return certs.ReadAuthority(text)
}

// keep writes an authority, and those that are trusted beside it.
func (d authorityDir) keep(a *certs.Authority, beside []byte) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	certificate, key := a.PEM()
	if err := replace(d.path(authorityFile), bytes.Join([][]byte{certificate, beside}, nil), 0o644); err != nil {
		return err
	}
	return replace(d.path(authorityKey), append(certificate, key...), 0o600)
}

// issue makes a certificate and writes it with its key.
func (d authorityDir) issue(c *cobra.Command, a *certs.Authority, name string, r certs.Request, then string) error {
	certificate, key, err := a.Issue(r)
	if err != nil {
		return err
	}
	if err := errors.Join(replace(d.path(name+".key"), key, 0o600), replace(d.path(name+".crt"), certificate, 0o644)); err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), "%s and %s are made.\n%s", d.path(name+".crt"), d.path(name+".key"), then)
	return nil
}

// replace writes a file whole or not at all.
func replace(path string, content []byte, mode os.FileMode) error {
	next := path + ".new"
	if err := os.WriteFile(next, content, mode); err != nil {
		return err
	}
	return os.Rename(next, path)
}
