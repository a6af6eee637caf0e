package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// caDir is a certificate authority directory. caKeyFile contains the issuing certificate and key.
// caCertFile is the trust bundle, which contains multiple CAs during rotation.
type caDir string

func (d caDir) path(name string) string { return filepath.Join(string(d), name) }

const (
	caCertFile = "ca.crt"
	caKeyFile  = "ca.key"
)

func tlsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "tls", Short: "Create a certificate authority (CA) and issue TLS certificates", Long: tlsHelp,
		Example: "  troupe tls init --cluster orders\n  troupe tls node 1 --host kafka-1.example.com\n  troupe tls user alice",
	}

	dir := c.PersistentFlags().String("dir", "tls", "directory for the CA and issued certificates")
	getDir := func() caDir { return caDir(*dir) }
	c.AddCommand(tlsInitCommand(getDir), tlsNodeCommand(getDir), tlsUserCommand(getDir), rotateCACommand(getDir),
		removeOldCACommand(getDir))
	return c
}

const tlsHelp = `Create a certificate authority (CA) and issue node and client certificates for TLS and mutual TLS (mTLS).

Store the CA directory securely, not on the nodes. Each node needs only ca.crt (peer.tls.ca) and its
node-N.crt and node-N.key (peer.tls.certificate). Nodes reload these files when they change.

To rotate the CA without a restart:
 1. Run 'troupe tls rotate-ca' and copy ca.crt to all nodes.
 2. Run 'troupe tls node N' for each node and install its new files.
 3. Run 'troupe tls remove-old-ca --yes' and copy ca.crt to all nodes again.`

func tlsInitCommand(getDir func() caDir) *cobra.Command {
	var cluster string
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a certificate authority",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := getDir()
			if _, err := os.Stat(d.path(caKeyFile)); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf(
					"a CA already exists in %s: use 'troupe tls rotate-ca' to replace it without downtime", d)
			}

			a, err := certs.NewAuthority(cluster)
			if err != nil {
				return err
			}
			if err := d.saveCA(a, nil); err != nil {
				return err
			}

			fmt.Fprintf(c.OutOrStdout(),
				"Created the CA for cluster %q in %s. Next, for each node: troupe tls node N --host NAME\n", cluster, d)
			return nil
		},
	}

	c.Flags().StringVar(&cluster, "cluster", "troupe",
		"cluster name for node certificates; peers with a different name are rejected regardless of issuer")
	return c
}

func tlsNodeCommand(getDir func() caDir) *cobra.Command {
	var hosts []string
	var days int
	c := &cobra.Command{
		Use:   "node N",
		Short: "Issue or renew a node certificate",
		Long: "Issue or renew a node certificate. A renewal retains the hosts of node-N.crt in the CA directory,\n" +
			"and adds those of --host. To remove a host, delete that file first and list the remaining hosts.",
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || id < 0 {
				return fmt.Errorf("invalid node ID %q: must be a non-negative integer", args[0])
			}

			d := getDir()
			a, err := d.loadCA()
			if err != nil {
				return err
			}

			// A renewal without one of the hosts would lock out the clients that use it.
			name := "node-" + args[0]
			retained, err := certs.ReadHosts(d.path(name + ".crt"))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("read the hosts of %s: %w; delete it to start over", d.path(name+".crt"), err)
			}
			if len(retained) > 0 && !c.Flags().Changed("host") {
				hosts = nil // The default is for a first certificate.
			}
			hosts = slices.Compact(slices.Sorted(slices.Values(append(retained, hosts...))))

			m := certs.Member{Cluster: a.Certificate.Subject.CommonName, Node: metadata.NodeID(id)}
			request := certs.Request{Name: name, Hosts: hosts, URI: m.URI().String(), Validity: daysToDuration(days)}
			help := fmt.Sprintf(nodeSettingsHelp, d.path(name+".crt"), d.path(name+".key"), d.path(caCertFile),
				strings.Join(hosts, ", "))
			return d.issueCertificate(c, a, name, request, help)
		},
	}

	c.Flags().StringSliceVar(&hosts, "host", []string{"localhost", "127.0.0.1"},
		"host name or IP address that clients use to reach the node; may be repeated")
	c.Flags().IntVar(&days, "days", 365, "certificate validity in days")
	return c
}

// nodeSettingsHelp shows the settings that refer to the new files. It omits listeners and client
// authentication, because the operator chooses them and the node may already be configured.
const nodeSettingsHelp = `The certificate is valid for these hosts: %[4]s
Copy both files and the CA certificate to the node.
A renewal needs no new settings or restart. A new node needs these settings, with its own paths:

ssl.keystore.location: %[1]s,%[2]s
peer.tls.certificate: %[1]s,%[2]s
peer.tls.ca: %[3]s

Clients use TLS only on a SASL_SSL or SSL listener. For a complete configuration, see
https://github.com/troupe-mq/troupe/blob/main/docs/guides/deployment.md
`

func tlsUserCommand(getDir func() caDir) *cobra.Command {
	var days int
	c := &cobra.Command{
		Use:   "user NAME",
		Short: "Issue a client certificate",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			d := getDir()
			a, err := d.loadCA()
			if err != nil {
				return err
			}

			if filepath.Base(args[0]) != args[0] || args[0] == "." || args[0] == ".." {
				return fmt.Errorf("user name %q is not a valid file name", args[0])
			}

			request := certs.Request{Name: args[0], Validity: daysToDuration(days)}
			help := "The certificate's principal is User:CN=" + args[0] + "\n"
			return d.issueCertificate(c, a, "user-"+args[0], request, help)
		},
	}
	c.Flags().IntVar(&days, "days", 365, "certificate validity in days")
	return c
}

func rotateCACommand(getDir func() caDir) *cobra.Command {
	return &cobra.Command{
		Use:   "rotate-ca",
		Short: "Create a new CA while continuing to trust the previous CA",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := getDir()
			old, err := d.loadCA()
			if err != nil {
				return err
			}
			trusted, err := certs.ReadFile(d.path(caCertFile))
			if err != nil {
				return err
			}

			next, err := certs.NewAuthority(old.Certificate.Subject.CommonName)
			if err != nil {
				return err
			}
			if err := d.saveCA(next, trusted); err != nil {
				return err
			}

			fmt.Fprintf(c.OutOrStdout(), "Complete each step on all nodes before starting the next:\n"+
				" 1. Install %s\n"+
				" 2. Run 'troupe tls node N' and install the node's new files\n"+
				" 3. Run 'troupe tls remove-old-ca --yes' and install %[1]s again\n", d.path(caCertFile))
			return nil
		},
	}
}

func removeOldCACommand(getDir func() caDir) *cobra.Command {
	var approval cli.Approval
	c := &cobra.Command{
		Use:   "remove-old-ca",
		Short: "Remove all but the newest CA from ca.crt",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			a, err := getDir().loadCA()
			if err != nil {
				return err
			}

			if approval.PlanOnly() {
				fmt.Fprintf(c.OutOrStdout(), "%s would no longer trust certificates from previous CAs\n",
					getDir().path(caCertFile))
				return approval.FinishPlan()
			}
			return getDir().saveCA(a, nil)
		},
	}
	approval.AddFlags(c)
	return c
}

func daysToDuration(days int) time.Duration { return time.Duration(days) * 24 * time.Hour }

// loadCA loads the current issuing CA.
func (d caDir) loadCA() (*certs.Authority, error) {
	text, err := certs.ReadFile(d.path(caKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no CA found in %s: create one with 'troupe tls init'", d)
	}
	if err != nil {
		return nil, err
	}
	return certs.ReadAuthority(text)
}

// saveCA stores a as the issuing CA and writes a trust bundle of a and the PEM certificates in
// alsoTrusted.
func (d caDir) saveCA(a *certs.Authority, alsoTrusted []byte) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}

	certificate, key := a.PEM()
	trusted := bytes.Join([][]byte{certificate, alsoTrusted}, nil)
	if err := writeFileAtomic(d.path(caCertFile), trusted, 0o644); err != nil {
		return err
	}
	return writeFileAtomic(d.path(caKeyFile), append(certificate, key...), 0o600)
}

// issueCertificate writes a new certificate and key to name.crt and name.key, then prints
// instructions.
func (d caDir) issueCertificate(
	c *cobra.Command, a *certs.Authority, name string, r certs.Request, instructions string,
) error {
	certificate, key, err := a.Issue(r)
	if err != nil {
		return err
	}

	if err := errors.Join(writeFileAtomic(d.path(name+".key"), key, 0o600),
		writeFileAtomic(d.path(name+".crt"), certificate, 0o644)); err != nil {
		return err
	}

	fmt.Fprintf(c.OutOrStdout(), "Created %s and %s.\n%s", d.path(name+".crt"), d.path(name+".key"), instructions)
	return nil
}

// writeFileAtomic replaces a file by writing and renaming a temporary file.
func writeFileAtomic(path string, content []byte, mode os.FileMode) error {
	next := path + ".new"
	if err := os.WriteFile(next, content, mode); err != nil {
		return err
	}
	return os.Rename(next, path)
}
