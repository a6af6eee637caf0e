package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Troupe is the Flavor that runs the troupe binary.
type Troupe struct {
	Binary string // absolute path; empty selects the result of the Binary function
}

// Name implements Flavor.
func (Troupe) Name() string { return "troupe" }

// Command implements Flavor. All default server flags are defined here.
func (t Troupe) Command(c *Cluster, n *Node) (*exec.Cmd, error) {
	bin, err := Binary()
	if err != nil {
		return nil, err
	}
	bin = cmp.Or(n.binary, t.Binary, bin)

	listeners := "PLAINTEXT://" + n.Addr()
	if c.tls {
		listeners += ",SSL://" + n.TLSAddr()
	}

	args := []string{
		"--node.id=" + strconv.Itoa(int(n.ID)),
		"--data.dir=" + n.Data(),
		"--listeners=" + listeners,
		"--advertised.listeners=" + listeners,
		"--control.listen=" + n.addrForPort(n.Ports.Control),
		"--bulk.listen=" + n.addrForPort(n.Ports.Bulk),
		"--http.listen=" + n.httpListenAddr(),
		"--log.format=text",
		// Disk-full tests override these thresholds. Without any watermark, the store would neither
		// preallocate nor cache its commits, unlike with the defaults.
		"--disk.free.min.bytes=1", "--disk.free.min.percent=0", "--disk.ballast.bytes=0",
	}

	switch {
	case n.join != nil:
		args = append(args, "--join="+n.join.addrForPort(n.join.Ports.Control))
	case len(c.peers) > 1:
		args = append(args, "--peers="+n.peerList())
	}
	if c.tolerateStalls && !polltest.ChecksLatency() {
		args = append(args, "--shutdown.timeout="+polltest.HangTimeout.String())
	}
	for name, value := range c.settings {
		args = append(args, "--set="+name+"="+value)
	}

	return exec.Command(bin, append(n.subcommand(), args...)...), nil
}

// subcommand returns the command that runs the node. The production server injects no faults.
func (n *Node) subcommand() []string {
	if n.isDelayed() {
		return []string{"dev", "node"}
	}
	return []string{"server"}
}

// peerList returns the --peers value: the control addresses of the initial members.
func (n *Node) peerList() string {
	items := make([]string, len(n.peers))
	for i, p := range n.peers {
		items[i] = fmt.Sprintf("%d@%s", p.ID, p.addrForPort(p.Ports.Control))
	}
	return strings.Join(items, ",")
}

// Ready implements Flavor by /readyz.
func (Troupe) Ready(ctx context.Context, _ *Cluster, n *Node) error {
	_, err := n.Get(ctx, "/readyz")
	return err
}

// Replica implements Flavor using /debug/replica, or using Fetch requests if E2E_COMPARE_FETCH=1.
func (Troupe) Replica(ctx context.Context, _ *Cluster, n *Node, topic string, partition int32) (r Replica, err error) {
	if os.Getenv("E2E_COMPARE_FETCH") != "" {
		return n.readReplica(ctx, topic, partition)
	}

	q := url.Values{"topic": {topic}, "partition": {strconv.Itoa(int(partition))}}
	// The node hashes the whole log, and continues after a timeout, so early retries would slow each other down.
	body, err := n.getWithTimeout(ctx, "/debug/replica?"+q.Encode(), n.c.Timeout(verifyTimeout))
	if err != nil {
		return Replica{}, err
	}

	if err := json.Unmarshal(body, &r); err != nil {
		return Replica{}, fmt.Errorf("node %d: decode /debug/replica response %.100q: %w", n.ID, body, err)
	}
	if r.Hash == "" {
		return Replica{}, fmt.Errorf("node %d: /debug/replica response has no hash: %.200q", n.ID, body)
	}
	return r, nil
}

// httpListenAddr returns the HTTP listen address. A node on a separate machine listens on all
// interfaces.
func (n *Node) httpListenAddr() string {
	if n.machine == nil {
		return address(n.Ports.Metrics)
	}
	return fmt.Sprintf(":%d", n.Ports.Metrics)
}

// httpClient returns a client that dials from the node's machine, so it can access loopback-only
// endpoints and is unaffected by network partitions.
func (n *Node) httpClient() *http.Client {
	if n.machine == nil {
		return http.DefaultClient
	}

	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = n.machine.Do(func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, addr)
			return err
		})
		return conn, err
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// Get sends an HTTP GET request to the node. A status other than 200 produces an error that
// includes the body.
func (n *Node) Get(ctx context.Context, path string) ([]byte, error) {
	return n.getWithTimeout(ctx, path, n.requestTimeout(5*time.Second))
}

func (n *Node) getWithTimeout(ctx context.Context, path string, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address(n.Ports.Metrics)+path, nil)
	if err != nil {
		return nil, err
	}

	resp, err := n.httpClient().Do(req)
	if err == nil && resp.StatusCode == http.StatusUnauthorized { // authenticate like the CLI
		resp.Body.Close()
		token := httpauth.ReadLocalToken(resp, netip.MustParseAddrPort(req.URL.Host))
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err = n.httpClient().Do(req)
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", n.ID, err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return body, fmt.Errorf("node %d: read the response of %s: %w", n.ID, path, err)
	}
	if resp.StatusCode != http.StatusOK {
		return body, fmt.Errorf("node %d: %s: %s: %.300s", n.ID, path, resp.Status, strings.TrimSpace(string(body)))
	}
	return body, nil
}

// Troupe runs the binary with args and returns its output. A nonzero exit code is an error.
func (n *Node) Troupe(args ...string) (string, error) {
	n.t.Helper()

	bin, err := Binary()
	if err != nil {
		n.t.Fatalf("node %d: find the binary for troupe %v: %v", n.ID, args, err)
	}
	out, err := exec.Command(bin, args...).CombinedOutput()
	return string(out), err
}
