package broker_test

import (
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// startTCPCluster starts three brokers on ephemeral ports. The first bootstraps the cluster and the
// rest join it. If issuer is not nil, peers use mutual TLS.
func startTCPCluster(t *testing.T, newEnv func(metadata.NodeID) *node.Env, issuer *certs.Authority) []*broker.Broker {
	t.Helper()
	var all []*broker.Broker
	for id := range metadata.NodeID(3) {
		c := newConfig(id+1, t.TempDir())
		hooksOf(&c).Env = newEnv(id + 1)
		if issuer != nil {
			hooksOf(&c).PeerSecurity.Identity = issueNodeIdentity(t, issuer, id+1)
		}
		if len(all) > 0 {
			c.Join = []string{all[0].Addresses().Control.Advertised}
		}
		all = append(all, startBroker(t, c))
		waitReady(t, all...)
	}
	return all
}

// issueNodeIdentity issues a peer certificate for node n.
func issueNodeIdentity(t *testing.T, issuer *certs.Authority, n metadata.NodeID) *certs.Source {
	t.Helper()
	certificate, key, err := issuer.Issue(certs.Request{URI: certs.Member{Cluster: "here", Node: n}.URI().String()})
	if err != nil {
		t.Fatal(err)
	}
	authority, _ := issuer.PEM()
	s, err := certs.Open("test", certs.Stores{
		Keys:  certs.Store{Text: string(append(certificate, key...))},
		Trust: certs.Store{Text: string(authority)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The peer certificate's expiry is reported along with those of the listener certificates.
func TestPeerCertificateExpiryReported(t *testing.T) {
	ca, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	c := newConfig(1, t.TempDir())
	hooksOf(&c).Env = memoryEnv(1)
	cert := issueNodeIdentity(t, ca, 1)
	hooksOf(&c).PeerSecurity.Identity = cert
	b := startBroker(t, c)
	defer stopBrokers(t, b)
	got := hooks.Node(b).Observe(t.Context()).Server.Security.Certificates
	if want := (authn.Expiry{Name: "peer.tls", NotAfter: cert.Get().NotAfter}); !slices.Contains(got, want) {
		t.Errorf("got certificates %+v, want them to include %+v", got, want)
	}
	expiry := strconv.FormatFloat(float64(cert.Get().NotAfter.Unix()), 'g', -1, 64)
	if text := getPage(t, b,
		"/metrics"); !regexp.MustCompile(`troupe_certificate_not_after_seconds\{.*"peer.tls".*\} ` +
		regexp.QuoteMeta(expiry) + "\n").MatchString(text) {
		t.Errorf("metrics do not report expiry time %s:\n%s", expiry, text)
	}
}

// Repeatedly starting and stopping one- and three-node clusters leaks no resources, on disk or in
// memory, with or without mutual TLS.
func TestTCPClusterHasNoLeaks(t *testing.T) {
	longtest.Require(t)
	ca, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	checkLeaks := newLeakCheck(t)
	for round := range 20 {
		newEnv := memoryEnv
		if round%2 == 1 {
			newEnv = diskEnv
		}
		c := newConfig(1, t.TempDir())
		hooksOf(&c).Env = newEnv(1)
		single := startBroker(t, c)
		waitReady(t, single)
		produceAndConsume(t, single)
		stopBrokers(t, single)
		issuer := ca
		if round%4 > 1 {
			issuer = nil
		}
		all := startTCPCluster(t, newEnv, issuer)
		produceAndConsume(t, all...)
		stopBrokers(t, all...)
		t.Logf("round %d", round)
	}
	checkLeaks()
}
