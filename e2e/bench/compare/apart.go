package compare

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/delayproxy"
)

// Relays delay what is sent to somebody, in this process.
type Relays []*delayproxy.Relay

// To returns where somebody is found that is a round trip away.
func (all *Relays) To(address string, trip time.Duration) (string, error) {
	if trip == 0 {
		return address, nil
	}
	r, err := delayproxy.Listen("127.0.0.1:0", address, trip/2)
	if err != nil {
		return "", err
	}
	*all = append(*all, r)
	return r.Addr(), nil
}

// Close ends all of them.
func (all *Relays) Close() {
	for _, r := range *all {
		r.Close()
	}
}

// Apart has nodes find each other by relays, a round trip away. Clients are near all of them.
func Apart(trip time.Duration) Setup {
	return func(h *measure.Host, c *cluster.Cluster) error {
		all := new(Relays)
		h.Cleanup(all.Close)
		if isKafka(c) {
			return all.betweenBrokers(c, trip)
		}
		return all.betweenNodes(c, trip)
	}
}

// betweenNodes tells Troupe's nodes each other's relays for their peers.
func (all *Relays) betweenNodes(c *cluster.Cluster, trip time.Duration) error {
	peers := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		control, err := all.To(local(n.Ports.Control), trip)
		if err != nil {
			return err
		}
		bulk, err := all.To(local(n.Ports.Bulk), trip)
		if err != nil {
			return err
		}
		_, port, _ := net.SplitHostPort(bulk)
		peers[i] = fmt.Sprintf("%d@%s/%s", n.ID, control, port)
	}
	for _, n := range c.Nodes {
		n.Args("--peers=" + strings.Join(peers, ","))
	}
	return nil
}

// betweenBrokers gives Kafka's brokers a listener for each other, which they advertise at a relay.
// Their controllers stay near: no record waits for those.
func (all *Relays) betweenBrokers(c *cluster.Cluster, trip time.Duration) error {
	for _, n := range c.Nodes {
		far, err := all.To(local(n.Ports.Bulk), trip)
		if err != nil {
			return err
		}
		others := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,BETWEEN://", n.Addr(), local(n.Ports.Control))
		for _, setting := range []string{
			"listeners=" + others + local(n.Ports.Bulk), "advertised.listeners=" + others + far, "inter.broker.listener.name=BETWEEN",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,BETWEEN:PLAINTEXT",
		} {
			n.Args("--override", setting)
		}
	}
	return nil
}

func local(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
