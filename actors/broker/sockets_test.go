//go:build !race

// protoactor starts two remotes in one process with a race over the log of gRPC.

package broker_test

import (
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// together starts three brokers that find each other by sockets, on ports that nobody knew before:
// one founds the cluster, the others join it. By an authority, unless it is nil, they prove to each
// other who they are.
func together(t *testing.T, world func(metadata.NodeID) *node.World, by *certs.Authority) []*broker.Broker {
	t.Helper()
	var all []*broker.Broker
	for id := range metadata.NodeID(3) {
		c := config(id+1, t.TempDir())
		c.World = world(id + 1)
		if by != nil {
			c.Node.Security.Identity = identity(t, by, id+1)
		}
		if len(all) > 0 {
			c.Node.Join = []string{all[0].Addresses().Control.Advertised}
		}
		all = append(all, start(t, c))
		ready(t, all...)
	}
	return all
}

// identity is issued to a node for this test.
func identity(t *testing.T, by *certs.Authority, n metadata.NodeID) *certs.Source {
	t.Helper()
	certificate, key, err := by.Issue(certs.Request{URI: certs.Member{Cluster: "here", Node: n}.URI().String()})
	if err != nil {
		t.Fatal(err)
	}
	authority, _ := by.PEM()
	s, err := certs.Open("test", certs.Stores{Keys: certs.Store{Text: string(append(certificate, key...))}, Trust: certs.Store{Text: string(authority)}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// What nodes prove to each other with who they are ends, too, and is told with the rest.
func TestTheEndOfAPeersCertificateIsTold(t *testing.T) {
	ca, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	c := config(1, t.TempDir())
	c.World = inMemory(1)
	own := identity(t, ca, 1)
	c.Node.Security.Identity = own
	b := start(t, c)
	defer stop(t, b)
	got := b.Node().Observe(t.Context()).Server.Security.Certificates
	if want := (authn.Expiry{What: "peer.tls", NotAfter: own.Get().NotAfter}); !slices.Contains(got, want) {
		t.Errorf("%+v are told, without %+v", got, want)
	}
	ends := strconv.FormatFloat(float64(own.Get().NotAfter.Unix()), 'g', -1, 64)
	if text := look(t, b, "/metrics"); !regexp.MustCompile(`troupe_certificate_not_after_seconds\{.*"peer.tls".*\} ` + regexp.QuoteMeta(ends) + "\n").MatchString(text) {
		t.Errorf("the metrics do not say that it ends at %s:\n%s", ends, text)
	}
}

// A broker alone and a cluster of three are started in one process and stopped, on disks and in
// memory, with certificates and without, twenty times, and nothing of them is left.
func TestNothingIsLeft(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: starts and stops brokers for 20 rounds")
	}
	ca, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	left := nothingLeft(t)
	for round := range 20 {
		world := inMemory
		if round%2 == 1 {
			world = onDisk
		}
		c := config(1, t.TempDir())
		c.World = world(1)
		alone := start(t, c)
		ready(t, alone)
		use(t, alone)
		stop(t, alone)
		by := ca
		if round%4 > 1 {
			by = nil
		}
		all := together(t, world, by)
		use(t, all...)
		stop(t, all...)
		t.Logf("round %d", round)
	}
	left()
}
