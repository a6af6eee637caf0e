package cases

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

// relays is a set of in-process TCP proxies that add latency.
type relays []*delayproxy.Relay

// DelayedAddress starts a proxy to address that adds rtt, and returns the proxy's address. If rtt
// is 0, it returns address.
func (all *relays) DelayedAddress(address string, rtt time.Duration) (string, error) {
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
func (all *relays) Close() {
	for _, r := range *all {
		r.Close()
	}
}

// delayPeers adds rtt between nodes that have not started. Client traffic is not delayed.
func delayPeers(h *measure.Host, c *cluster.Cluster, rtt time.Duration) error {
	all := new(relays)
	h.Cleanup(all.Close)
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

func loopbackAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
