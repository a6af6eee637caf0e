package cases

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// securityProfile is a cluster security configuration and its throughput goal.
type securityProfile struct {
	name      string
	settings  map[string]string
	tlsConfig *tls.Config // client configuration; nil for plaintext
	// caFile is the path of the CA certificate that clients trust.
	caFile   string
	acls     int
	baseline string  // name of the profile to compare with
	goal     float64 // minimum throughput relative to the baseline; 0 if none
}

// unrelatedACLs is the number of ACLs that do not match the benchmark client.
const unrelatedACLs = 1000

// Profile names for --only.
const (
	profilePlaintext = "plaintext"
	profileTLS       = "TLS"
	profileACLs      = "ACLs"
	profilePeerTLS   = "TLS-nodes"
)

// newSecurityProfiles returns all profiles and writes their certificates to dir.
func newSecurityProfiles(dir string) ([]securityProfile, error) {
	authority, err := certs.NewAuthority("bench")
	if err != nil {
		return nil, err
	}
	member := certs.Member{Cluster: "bench", Node: certs.AnyNode}
	certificate, key, err := authority.Issue(certs.Request{
		Name: "broker", Hosts: []string{"127.0.0.1"}, URI: member.URI().String(),
	})
	if err != nil {
		return nil, err
	}
	certFile, caFile := filepath.Join(dir, "broker.pem"), filepath.Join(dir, "ca.pem")
	public, _ := authority.PEM()
	trusted := x509.NewCertPool()
	trusted.AddCert(authority.Certificate)
	tlsConfig := &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS13}
	clientTLS := map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL", "ssl.keystore.location": certFile}
	peerTLS := map[string]string{"peer.tls.certificate": certFile, "peer.tls.ca": caFile}
	maps.Copy(peerTLS, clientTLS)
	return []securityProfile{
		{name: profilePlaintext, baseline: profilePlaintext, goal: 1},
		{
			name:      profileTLS,
			baseline:  profilePlaintext,
			goal:      0.85,
			tlsConfig: tlsConfig,
			caFile:    caFile,
			settings:  clientTLS,
		},
		{name: profileACLs, baseline: profilePlaintext, goal: 0.99, acls: unrelatedACLs, settings: map[string]string{
			"authorizer.class.name": configdef.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true",
		}},
		{name: profilePeerTLS, baseline: profilePlaintext, tlsConfig: tlsConfig, settings: peerTLS},
	}, errors.Join(os.WriteFile(certFile, append(key, certificate...), 0o600), os.WriteFile(caFile, public, 0o600))
}

const securityHelp = `Measure the median throughput of three-node clusters with each security profile:

  plaintext  no encryption or authorization
  TLS        TLS 1.3 for clients
  ACLs       authorizer with 1,000 ACLs
  TLS-nodes  TLS for clients and between nodes

Each cluster starts empty and receives the same warm-up. The order rotates between rounds.

Then measure the p99 latency of a probe producer (--probe-rate) with and without each workload:

  none              no load; measures noise
  handshakes        5,000 TLS connections per minute
  tenant-one        a producer that saturates its quota on one node (runs for at least 30 s)
  tenant            a producer that saturates its quota on all nodes (at least 10 s)
  hello-flood       500 concurrent connections that repeatedly start TLS handshakes with one node
  local-handshakes  control: the handshakes workload against a local listener
  paced-tenant      control: the tenant's byte rate in evenly paced 64 KiB records
  disk              control: the tenant's replicated bytes written and synced directly

These workloads run at the lowest priority to model remote clients. Distinguishing a p99 ratio of 1.1
from 1.2 requires hundreds of run pairs, so the report includes a confidence interval.`

// SecurityCommand returns the command that measures security overhead and client isolation.
func SecurityCommand() *cobra.Command {
	o, probeRate := measure.Options{}, 0
	c := &cobra.Command{
		Use:          "security",
		Short:        "Measure TLS and ACL overhead, and isolation between clients",
		Long:         securityHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example: "  go run ./e2e/bench security --duration 4s --runs 4\n" +
			"  go run ./e2e/bench security --only TLS-nodes,plaintext\n" +
			"  go run ./e2e/bench security --only none,handshakes,tenant --duration 1s --runs 25",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return runSecurity(ctx, &o, probeRate, c.OutOrStdout())
		},
	}
	o.AddCommonFlags(c)
	c.Flags().IntVar(&o.Runs, "runs", 3, "number of runs per profile or workload")
	c.Flags().IntVar(&probeRate, "probe-rate", 1000, "records per second sent by the latency probe")
	c.Flags().StringSliceVar(&o.Only, "only", nil, "names of the profiles and workloads to run")
	return c
}

func runSecurity(ctx context.Context, o *measure.Options, probeRate int, out io.Writer) error {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	if probeRate < 1 {
		return errors.New("--probe-rate must be at least 1")
	}
	dir, err := os.MkdirTemp(o.Dir, "security")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all, err := newSecurityProfiles(dir)
	if err != nil {
		return err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	clientTLS := all[slices.IndexFunc(all, func(d securityProfile) bool { return d.name == profileTLS })]
	if err := compareThroughput(ctx, o,
		slices.DeleteFunc(all, func(d securityProfile) bool { return !o.IsSelected(d.name) }), out); err != nil {
		return err
	}
	return runIsolation(ctx, o, &clientTLS, probeRate, out)
}

// compareThroughput measures the profiles in interleaved rounds and prints the medians.
func compareThroughput(ctx context.Context, o *measure.Options, all []securityProfile, out io.Writer) error {
	runs := make(map[string][]*measure.Sample)
	for round := range o.Runs {
		for _, d := range runOrder(all, round) {
			measure.SyncDisks()
			s, err := d.measureThroughput(ctx, o)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", d.name, err)
			}
			measure.Logf("%d %-9s %s", round+1, d.name, s)
			runs[d.name] = append(runs[d.name], s)
		}
	}
	for _, d := range all {
		speed := measure.Median(runs[d.name], (*measure.Sample).MiBPerSec)
		fmt.Fprintf(out, "%-9s %6.1f MiB/s  %5.1f s/GiB",
			d.name, speed, measure.Median(runs[d.name], (*measure.Sample).CPUPerGiB))
		if of := runs[d.baseline]; d.baseline != d.name && of != nil {
			fmt.Fprintf(out, "  %.2f× %s", speed/measure.Median(of, (*measure.Sample).MiBPerSec), d.baseline)
			if d.goal > 0 {
				fmt.Fprintf(out, " (goal %.2f×)", d.goal)
			}
		}
		fmt.Fprintln(out)
	}
	return nil
}

// withCluster starts and warms up a new cluster with this profile, calls f, and stops the cluster.
func (d *securityProfile) withCluster(ctx context.Context, o *measure.Options, f func(*measure.Bench) error) error {
	var login []kgo.Opt
	if d.tlsConfig != nil {
		login = []kgo.Opt{kgo.DialTLSConfig(d.tlsConfig)}
	}
	return measure.WithHost(func(h *measure.Host) error {
		settings := []cluster.Option{cluster.NoVerify(), cluster.Login(login...)}
		for name, value := range d.settings {
			settings = append(settings, cluster.Set(name, value))
		}
		b := measure.NewBench(o, cluster.Start(h, 3, settings...))
		b.Login = login
		err := d.createACLs(ctx, b.Cluster.Admin())
		if err == nil {
			err = b.WarmUp(ctx)
		}
		if err == nil {
			err = f(b)
		}
		return err
	})
}

// measureThroughput measures maximum produce throughput on a new cluster.
func (d *securityProfile) measureThroughput(ctx context.Context, o *measure.Options) (s *measure.Sample, err error) {
	err = d.withCluster(ctx, o, func(b *measure.Bench) (err error) {
		s, err = b.Measure(ctx, measure.Workload{Title: "throughput", Run: measure.ThroughputWorkload(0)}, false)
		return err
	})
	return s, err
}

// createACLs authorizes the benchmark client and adds the profile's unrelated ACLs.
func (d *securityProfile) createACLs(ctx context.Context, admin *kadm.Client) error {
	if d.acls == 0 {
		return nil
	}
	all := kadm.NewACLs().Allow("User:ANONYMOUS").AllowHosts("*").Topics("*").Groups("*").Clusters().Operations(
		kmsg.ACLOperationAll).ResourcePatternType(kmsg.ACLResourcePatternTypeLiteral)
	others := kadm.NewACLs().Allow("User:other").AllowHosts("*").Operations(kmsg.ACLOperationRead).ResourcePatternType(
		kmsg.ACLResourcePatternTypePrefixed)
	var names []string
	for n := range d.acls {
		names = append(names, fmt.Sprint("bench-other-", n))
	}
	for _, b := range []*kadm.ACLBuilder{all, others.Topics(names...)} {
		created, err := admin.CreateACLs(ctx, b)
		if err != nil {
			return err
		}
		for _, one := range created {
			if one.Err != nil {
				return one.Err
			}
		}
	}
	return nil
}
