package steady

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// setUpTLS returns an option that adds a TLS listener to a cluster, and the configuration of its
// clients.
func setUpTLS(h *Host) (cluster.Option, *tls.Config, error) {
	ca, err := certs.NewAuthority("bench-ca")
	if err != nil {
		return nil, nil, err
	}
	certificate, key, err := ca.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return nil, nil, err
	}

	f, err := os.CreateTemp("", "troupe-bench-*.pem")
	if err != nil {
		return nil, nil, err
	}
	h.Cleanup(func() { os.Remove(f.Name()) })
	_, err = f.Write(append(key, certificate...))

	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	return cluster.WithTLSListener(f.Name()), &tls.Config{RootCAs: roots}, errors.Join(err, f.Close())
}

// tlsClientOptions returns the options that connect a client to the TLS listeners of the local
// brokers.
func (r *runner) tlsClientOptions() []kgo.Opt {
	var seeds []string
	for _, n := range r.nodes() {
		seeds = append(seeds, n.TLSAddr())
	}
	return []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.DialTLSConfig(r.tls)}
}

// measureTLS saturates a topic while one consumer reads it. Both clients use TLS.
func (r *runner) measureTLS() {
	r.clientOptions = r.tlsClientOptions()
	topic := r.createBulkTopic()
	producer := r.startSaturating("tls", topic, r.Producers)
	defer producer.stop()

	consumer := r.startConsumers("tls-consumer", r.newClient(kgo.ConsumeTopics(topic)))
	defer consumer.stop()
	r.awaitStart(consumer)

	const windows = 4
	r.recordThroughput("tls", r.measureLoad(producer, 12, windows, consumer))
	r.Values["tls.consumed"] = r.Series.last(windows, consumer).mibPerSecond()
}
