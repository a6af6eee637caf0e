package broker_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestCertificateWithoutAdvertisedHostIsLoadedAndReported(t *testing.T) {
	ca, err := certs.NewAuthority("here")
	if err != nil {
		t.Fatal(err)
	}
	keyStore := filepath.Join(t.TempDir(), "node.pem")
	install := func(hosts ...string) {
		t.Helper()
		certificate, key, err := ca.Issue(certs.Request{Name: "node", Hosts: hosts})
		if err == nil {
			err = os.WriteFile(keyStore, append(certificate, key...), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	install("localhost", "public.example")

	c := newConfig(1, t.TempDir())
	hooksOf(&c).Env = memoryEnv(1)
	c.Listeners = append(c.Listeners, broker.Listener{Name: "SSL", Listen: "127.0.0.1:0", AdvertisedHost: "public.example"})
	c.Settings = map[string]string{"ssl.keystore.location": keyStore}
	b := startBroker(t, c)
	defer stopBrokers(t, b)
	waitReady(t, b)

	n := hooks.Node(b)
	isReported := func() bool {
		return slices.ContainsFunc(n.Health(t.Context()).Problems, func(p clusterhealth.Problem) bool {
			return p.Kind == clusterhealth.CertificateHost && p.Node == 1 &&
				strings.Contains(p.Reason, "listener SSL lacks the advertised host public.example")
		})
	}

	install("localhost")
	n.Security().ReloadStores()
	polltest.Until(t, "the status reports the missing host", isReported)
	polltest.Until(t, "the node is ready despite the certificate", func() bool { return b.CheckReady() == nil })

	install("localhost", "public.example")
	n.Security().ReloadStores()
	polltest.Until(t, "the problem ends", func() bool { return !isReported() })
}
