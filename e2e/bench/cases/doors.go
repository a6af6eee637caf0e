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
	"github.com/troupe-mq/troupe/e2e/bench/compare"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// door is how clients get into a cluster, and what that is to cost at most.
type door struct {
	name     string
	kafka    bool // it is one of Apache Kafka's
	settings map[string]string
	trusts   *tls.Config // of clients; nil: they connect by plain TCP
	// the file of the authority that they trust
	authority string
	acls      int
	of        string  // the door whose flood this one's is compared with
	goal      float64 // of that, at least
}

// strangers is how many ACLs there are that say nothing of the bench.
const strangers = 1000

// Names of doors, for --only.
const (
	openDoor     = "open"
	closedDoor   = "TLS"
	guardedDoor  = "ACLs"
	closedHouse  = "TLS-nodes"
	closedKafkas = "Kafka-TLS"
)

// doors makes them, with certificates in a directory.
func doors(dir string) ([]door, error) {
	authority, err := certs.NewAuthority("bench")
	if err != nil {
		return nil, err
	}
	member := certs.Member{Cluster: "bench", Node: certs.AnyNode}
	certificate, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}, URI: member.URI().String()})
	if err != nil {
		return nil, err
	}
	own, by := filepath.Join(dir, "broker.pem"), filepath.Join(dir, "ca.pem")
	public, _ := authority.PEM()
	trusted := x509.NewCertPool()
	trusted.AddCert(authority.Certificate)
	trusts := &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS13}
	closed := map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL", "ssl.keystore.location": own}
	between := map[string]string{"peer.tls.certificate": own, "peer.tls.ca": by}
	maps.Copy(between, closed)
	return []door{
		{name: openDoor, of: openDoor, goal: 1},
		{name: closedDoor, of: openDoor, goal: 0.85, trusts: trusts, authority: by, settings: closed},
		{name: guardedDoor, of: openDoor, goal: 0.99, acls: strangers, settings: map[string]string{
			"authorizer.class.name": configdef.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true",
		}},
		{name: closedHouse, of: closedKafkas, goal: 1.5, trusts: trusts, settings: between},
		{name: closedKafkas, of: closedKafkas, goal: 1, trusts: trusts, kafka: true, settings: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "PLAINTEXT",
			"ssl.keystore.type": "PEM", "ssl.keystore.location": own, "ssl.truststore.type": "PEM", "ssl.truststore.location": by,
		}},
	}, errors.Join(os.WriteFile(own, append(key, certificate...), 0o600), os.WriteFile(by, public, 0o600))
}

const doorsHelp = `Floods clusters of three, one at a time and in turn, and prints medians:

  open       everybody is let in, by plain TCP
  TLS        clients connect by TLS 1.3
  ACLs       an authorizer looks at 1,000 ACLs
  TLS-nodes  nodes connect to each other by TLS too
  Kafka-TLS  Apache Kafka, fetched from Maven Central on first use, whose clients and brokers connect by TLS

Each is on empty directories, warmed up by the same number of bytes, and the order changes from round to round.

Then it looks what some clients do to others, who write 1,000 records a second (--others): for every run once without and once beside

  nothing     nothing: how far two figures differ by chance
  handshakes  5,000 clients a minute who connect by TLS
  tenant-one  a client that writes all it can to one node, once its quota holds it back there; these runs last 30 s at least
  tenant      the same on every node, which lets three times as much through; 10 s at least
  siege       500 connections at a time that have one node begin handshakes as fast as it will
  aside       the 5,000 handshakes with a listener of the clients' own, and no node: what they cost this machine at least
  modest      a client that writes as much as that one may, evenly and in records of 64 KiB
  disk        no client, but those bytes written and synced once for each replica: what any broker that syncs does at least

These clients are a process of the lowest priority, as others' machines would take no time from this one. A p99 differs much from run to run: it takes
some hundred pairs of runs to tell 1.1 times as much from 1.2 times, and the result says between which ratios the truth is likely to lie.`

// DoorsCommand is the command that measures what it costs to lock a cluster, and what that holds
// back.
func DoorsCommand() *cobra.Command {
	o, others := measure.Options{}, 0
	c := &cobra.Command{
		Use: "doors", Short: "What TLS and ACLs cost a flood, and what clients notice of others", Long: doorsHelp, Args: cobra.NoArgs, SilenceUsage: true,
		Example: "  go run ./e2e/bench doors --for 4s --runs 4\n  go run ./e2e/bench doors --only TLS-nodes,Kafka-TLS\n" +
			"  go run ./e2e/bench doors --only nothing,handshakes,tenant --for 1s --runs 25",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return throughDoors(ctx, &o, others, c.OutOrStdout())
		},
	}
	o.AddTo(c)
	c.Flags().IntVar(&o.Runs, "runs", 3, "how often everybody has a turn")
	c.Flags().IntVar(&others, "others", 1000, "how many records a second those write who are to notice little")
	c.Flags().StringSliceVar(&o.Only, "only", nil, "only these, by the names above")
	return c
}

func throughDoors(ctx context.Context, o *measure.Options, others int, out io.Writer) error {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	if others < 1 {
		return errors.New("--others: they write one record a second at least")
	}
	dir, err := os.MkdirTemp(o.Dir, "doors")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all, err := doors(dir)
	if err != nil {
		return err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	closed := all[slices.IndexFunc(all, func(d door) bool { return d.name == closedDoor })]
	if err := floodAll(ctx, o, slices.DeleteFunc(all, func(d door) bool { return !o.Wanted(d.name) }), out); err != nil {
		return err
	}
	return disturbAll(ctx, o, &closed, others, out)
}

// floodAll floods doors in turn and prints the medians.
func floodAll(ctx context.Context, o *measure.Options, all []door, out io.Writer) error {
	runs := make(map[string][]*measure.Sample)
	for round := range o.Runs {
		for _, d := range compare.Order(all, round) {
			compare.Settle()
			s, err := d.flooded(ctx, o)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", d.name, err)
			}
			measure.Say("%d %-9s %s", round+1, d.name, s)
			runs[d.name] = append(runs[d.name], s)
		}
	}
	for _, d := range all {
		speed := measure.Median(runs[d.name], (*measure.Sample).MiBPerSec)
		fmt.Fprintf(out, "%-9s %6.1f MiB/s  %5.1f s/GiB", d.name, speed, measure.Median(runs[d.name], (*measure.Sample).CpuPerGiB))
		if of := runs[d.of]; d.of != d.name && of != nil {
			fmt.Fprintf(out, "  %.2f× %s (goal %.2f×)", speed/measure.Median(of, (*measure.Sample).MiBPerSec), d.of, d.goal)
		}
		fmt.Fprintln(out)
	}
	return nil
}

// within starts a cluster of the door's, on empty directories and warmed up, for as long as f runs.
func (d *door) within(ctx context.Context, o *measure.Options, f func(*measure.Bench) error) error {
	flavor, warm := cluster.Flavor(cluster.Troupe{}), (*measure.Bench).WarmUp
	if d.kafka {
		jars, err := cluster.KafkaJars(ctx, judge)
		if err != nil {
			return err
		}
		flavor = cluster.Kafka{Jars: jars, Stock: true}
	}
	if o.Wanted(closedKafkas) {
		warm = (*measure.Bench).WarmUpLong // as its JVM needs
	}
	var login []kgo.Opt
	if d.trusts != nil {
		login = []kgo.Opt{kgo.DialTLSConfig(d.trusts)}
	}
	return measure.Guarded(func(h *measure.Host) error {
		settings := []cluster.Option{cluster.NoVerify(), cluster.WithFlavor(flavor), cluster.Login(login...)}
		for name, value := range d.settings {
			settings = append(settings, cluster.Set(name, value))
		}
		b := measure.NewBench(o, cluster.Start(h, 3, settings...))
		b.Login = login
		err := d.allow(ctx, b.Cluster.Admin())
		if err == nil {
			err = warm(b, ctx)
		}
		if err == nil {
			err = f(b)
		}
		return err
	})
}

// judge is the Apache Kafka that is compared with.
const judge = "4.4.0"

// flooded is a flood of a cluster of its own.
func (d *door) flooded(ctx context.Context, o *measure.Options) (s *measure.Sample, err error) {
	err = d.within(ctx, o, func(b *measure.Bench) (err error) {
		s, err = b.Measure(ctx, measure.Planned{Title: "flood", Run: measure.Flooding(0)}, false)
		return err
	})
	return s, err
}

// allow has ACLs let the bench in, among those of others.
func (d *door) allow(ctx context.Context, admin *kadm.Client) error {
	if d.acls == 0 {
		return nil
	}
	all := kadm.NewACLs().Allow("User:ANONYMOUS").AllowHosts("*").Topics("*").Groups("*").Clusters().Operations(kmsg.ACLOperationAll).ResourcePatternType(kmsg.ACLResourcePatternTypeLiteral)
	others := kadm.NewACLs().Allow("User:other").AllowHosts("*").Operations(kmsg.ACLOperationRead).ResourcePatternType(kmsg.ACLResourcePatternTypePrefixed)
	var names []string
	for n := range d.acls {
		names = append(names, fmt.Sprint("bench-other-", n))
	}
	for _, b := range []*kadm.ACLBuilder{all, others.Topics(names...)} {
		made, err := admin.CreateACLs(ctx, b)
		if err != nil {
			return err
		}
		for _, one := range made {
			if one.Err != nil {
				return one.Err
			}
		}
	}
	return nil
}
