package cli

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// DevNodesPath is the path at which the fault API of `troupe dev` serves DevNodes.
const DevNodesPath = "/nodes"

// DevNodes lists the Kafka addresses of a development cluster.
type DevNodes struct {
	First   string   `json:"first"` // node 1, even if it is down
	Running []string `json:"running"`
}

const (
	// defaultFaultAPI is the fault API of a development cluster whose first node is defaultBrokers.
	defaultFaultAPI = "127.0.0.1:9097"

	devLookupTimeout = time.Second
	maxDevNodesBytes = 64 << 10
)

// addDevNodes adds the running nodes of the development cluster to the bootstrap servers in s, if
// the command would otherwise use the default address and that node is down or paused.
func (t *Tool) addDevNodes(s settings) {
	configured, err := t.configuredSettings()
	if _, hasServers := configured["bootstrap.servers"]; err != nil || hasServers {
		return
	}

	// The default stays first, so that a command about one node does not report on another.
	servers := append([]string{defaultBrokers}, findDevNodes(defaultBrokers, defaultFaultAPI)...)
	s["bootstrap.servers"] = strings.Join(servers, ",")
}

// findDevNodes returns the other running nodes of the development cluster whose first node is
// first. It returns nil if first is responsive, or no such cluster runs.
//
// The ports of the other nodes are predictable, but another cluster could be using them. Only the
// process that started the nodes knows which ones belong together.
func findDevNodes(first, faultAPI string) []string {
	if isResponsive(first) {
		return nil
	}

	client := http.Client{
		Timeout:       devLookupTimeout,
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Get("http://" + faultAPI + DevNodesPath)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()

	var nodes DevNodes
	err = json.NewDecoder(io.LimitReader(resp.Body, maxDevNodesBytes)).Decode(&nodes)
	if err != nil || nodes.First != first {
		return nil
	}

	// Credentials that were meant for a local port must not leave the machine.
	return slices.DeleteFunc(nodes.Running, func(node string) bool {
		address, err := netip.ParseAddrPort(node)
		return err != nil || !address.Addr().IsLoopback() || node == first
	})
}

// isResponsive reports whether a running process serves address. The kernel also accepts
// connections for a paused process, but only a running process closes them after an EOF. This works
// with any security protocol.
func isResponsive(address string) bool {
	conn, err := net.DialTimeout("tcp", address, devLookupTimeout)
	if err != nil {
		return false
	}
	defer conn.Close()

	// If these calls fail, the peer has reset the connection, and the read returns immediately.
	_ = conn.SetReadDeadline(time.Now().Add(devLookupTimeout))
	_ = conn.(*net.TCPConn).CloseWrite()
	_, err = conn.Read(make([]byte, 1))
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
