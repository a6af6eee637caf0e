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

// Relays is a set of in-process TCP proxies that add latency.
type Relays []*delayproxy.Relay

// DelayedAddress starts a proxy to address that adds rtt, and returns the proxy's address. If rtt
// is 0, it returns address.
func (all *Relays) DelayedAddress(address string, rtt time.Duration) (string, error) {
	if rtt == 0 {
		return address, nil
	}
	r, err := delayproxy.Listen("127.0.0.1:0", address, rtt/2)
	if err != nil {
		return "", err
	}
	*all = append(*all, r)
	return r.Addr(), nil
}

// Close stops all proxies.
func (all *Relays) Close() {
	for _, r := range *all {
		r.Close()
	}
}

// WithPeerDelay returns a Setup that adds rtt between nodes. Client traffic is not delayed.
func WithPeerDelay(rtt time.Duration) Setup {
	return func(h *measure.Host, c *cluster.Cluster) error {
		all := new(Relays)
		h.Cleanup(all.Close)
		if isKafka(c) {
			return all.delayKafkaPeers(c, rtt)
		}
		return all.delayTroupePeers(c, rtt)
	}
}

// delayTroupePeers routes Troupe's peer connections through proxies.
func (all *Relays) delayTroupePeers(c *cluster.Cluster, rtt time.Duration) error {
	peers := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		control, err := all.DelayedAddress(loopbackAddress(n.Ports.Control), rtt)
		if err != nil {
			return err
		}
		bulk, err := all.DelayedAddress(loopbackAddress(n.Ports.Bulk), rtt)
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

// delayKafkaPeers adds an inter-broker listener that is advertised through a proxy. Controller
// traffic is not delayed because it is not on the produce path.
func (all *Relays) delayKafkaPeers(c *cluster.Cluster, rtt time.Duration) error {
	for _, n := range c.Nodes {
		far, err := all.DelayedAddress(loopbackAddress(n.Ports.Bulk), rtt)
		if err != nil {
			return err
		}
		listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,BETWEEN://", n.Addr(),
			loopbackAddress(n.Ports.Control))
		for _, setting := range []string{
			"listeners=" + listeners + loopbackAddress(n.Ports.Bulk), "advertised.listeners=" + listeners + far,
			"inter.broker.listener.name=BETWEEN",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,BETWEEN:PLAINTEXT",
		} {
			n.Args("--override", setting)
		}
	}
	return nil
}

func loopbackAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
