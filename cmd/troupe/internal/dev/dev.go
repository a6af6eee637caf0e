// Package dev runs a cluster of several nodes as processes on one machine.
package dev

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Options configures a development cluster.
type Options struct {
	Binary   string
	Nodes    int
	BasePort int
	Dir      string
	Set      []string // name=value, for every node
	// Memory is the budget per node in bytes. If 0, each node uses its default, which assumes that
	// it is the only node on the machine.
	Memory int64
	// Args returns a node's command-line arguments. It is Node.ServerArgs except in tests.
	Args func(Node) []string
	Out  io.Writer
	// FirstMessage, if set, returns instructions for producing a first message to address.
	FirstMessage func(address string) string
	// Ready receives a ClusterInfo as one JSON line when the cluster is ready. If it is nil, a
	// welcome message is written to Out instead.
	Ready  io.Writer
	Topics []Topic      // created before readiness is reported
	Secure *Credentials // nil for plaintext listeners
	// File is applied before Topics are created.
	File apply.Startup
	// Release is the Kafka release whose API versions the nodes advertise. Empty means the latest.
	Release string
	// Color enables a different log prefix color for each node.
	Color bool
	// LogFile receives the output of all nodes. If it is empty, the output is written to Out.
	LogFile string
	Demo    bool // generate sample traffic
	// Registry serves the schema registry on every node.
	Registry bool
	// RegistryPort, if set and free, replaces the first node's registry port.
	RegistryPort int
	// Expose binds the Kafka, HTTP and registry ports on all interfaces.
	Expose bool
}

// Node is the configuration of one node.
type Node struct {
	ID     int
	Port   int // Kafka port; the control, HTTP and bulk ports follow it
	Dir    string
	Peers  string
	Bucket string // URL of the object store that all nodes share
	Set    []string

	RegistryURL  string // empty if the schema registry is disabled
	Memory       int64
	Release      string
	BlockedPeers []int // IDs of the peers that are unreachable at startup

	faultToken  string // see Credentials.faultToken
	pendingFile string // see PendingFileEnv
}

// Each node uses portsPerNode consecutive ports. The ranges start portStride apart.
const (
	portStride         = 10
	httpPortOffset     = 2 // relative to the node's Kafka port
	registryPortOffset = 4
	portsPerNode       = faultAPIPortOffset + 1
)

// ServerArgs returns the arguments for `troupe dev node`, which is `troupe server` with fault
// injection.
func (n Node) ServerArgs() []string {
	listener := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", n.Port)
	args := []string{
		"dev", "node", fmt.Sprintf("--node.id=%d", n.ID), "--listeners=" + listener,
		"--advertised.listeners=" + listener,
		"--data.dir=" + n.Dir, "--log.format=text",
	}

	if n.Peers != "" {
		args = append(args, "--peers="+n.Peers)
	}
	if n.RegistryURL != "" {
		args = append(args, "--set="+registrySetting+"="+n.RegistryURL)
	}
	if n.Release != "" {
		args = append(args, "--as-version="+n.Release)
	}
	for _, id := range n.BlockedPeers {
		args = append(args, fmt.Sprintf("--blocked-peer=%d", id))
	}
	if n.Memory > 0 {
		args = append(args, fmt.Sprintf("--memory=%d", n.Memory))
	}

	defaults := append(slices.Clone(devDefaults), "object.store.url="+n.Bucket)
	for _, s := range append(slices.DeleteFunc(defaults, inEnvironment), n.Set...) {
		args = append(args, "--set="+s)
	}
	return args
}

// devDefaults replace production defaults that are inconvenient in development. Options.Set and
// environment variables override them.
var devDefaults = []string{
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	"trace.buffer.enabled=true",
	"replication.factor.clamp.enable=true", "remote.log.manager.task.interval.ms=1000",
	"disk.free.min.percent=" + config.DevMinFreePercent, "disk.free.min.bytes=" + config.DevMinFreeBytes,
}

// inEnvironment reports whether an environment variable, which the nodes inherit, overrides a
// name=value setting.
func inEnvironment(setting string) bool {
	name, _, _ := strings.Cut(setting, "=")
	_, ok := os.LookupEnv(config.Setting{Name: name}.Env())
	return ok
}

// bucketURL returns the default object store, or "" if the working directory is unknown.
func (o *Options) bucketURL() string {
	dir, err := filepath.Abs(filepath.Join(o.Dir, "bucket"))
	if err != nil {
		return ""
	}
	return objstore.FileURL(dir)
}

// nodeConfigs assigns each node its ID, ports, directory and settings.
func (o *Options) nodeConfigs() []Node {
	var peers []string
	all := make([]Node, o.Nodes)
	for i := range all {
		port := o.BasePort + portStride*i
		all[i] = Node{
			ID:      i + 1,
			Port:    port,
			Dir:     filepath.Join(o.Dir, fmt.Sprintf("node-%d", i+1)),
			Bucket:  o.bucketURL(),
			Memory:  o.Memory,
			Release: o.Release,
		}

		all[i].RegistryURL = o.registryURL(all[i])
		if o.Secure != nil {
			all[i].Set = o.Secure.nodeSettings(port)
			all[i].faultToken = o.Secure.faultToken()
		}
		all[i].Set = slices.Concat(all[i].Set, o.exposeSettings(all[i]), o.Set)
		peers = append(peers, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port+1))
	}

	for i := range all {
		if len(all) > 1 {
			all[i].Peers = strings.Join(peers, ",")
		}
	}
	return all
}

const (
	readyTimeout      = 60 * time.Second
	readyPollInterval = 20 * time.Millisecond
)

// checkPortRange returns an error if a node requires a port outside 1 to 65535.
func checkPortRange(nodes []Node) error {
	for _, n := range nodes {
		if last := n.Port + portsPerNode - 1; n.Port < 1 || last > 65535 {
			return fmt.Errorf(
				"node %d requires ports %d to %d, outside the range 1 to 65535; choose a different --base-port",
				n.ID, n.Port, last)
		}
	}
	return nil
}

// checkPortsFree returns an error if a required port cannot be bound.
func checkPortsFree(nodes []Node) error {
	for _, n := range nodes {
		for p := n.Port; p < n.Port+portsPerNode; p++ {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", p))
			if err != nil {
				return fmt.Errorf("port %d for node %d is unavailable (%w): stop the process that uses it or choose a "+
					"different --base-port", p, n.ID, err)
			}
			l.Close()
		}
	}
	return nil
}

// awaitReady waits up to readyTimeout for /readyz to succeed on every node.
func awaitReady(ctx context.Context, nodes []Node) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	for _, n := range nodes {
		for !isReady(ctx, n) {
			if backoff.Sleep(ctx, readyPollInterval) != nil {
				return fmt.Errorf("node %d is not ready after %s: see its log output above", n.ID, readyTimeout)
			}
		}
	}
	return nil
}

func isReady(ctx context.Context, n Node) bool {
	resp, err := n.request(ctx, http.MethodGet, "/readyz", "")
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// request sends a request to the node's HTTP listener. The bearer token may be empty.
func (n Node) request(ctx context.Context, method, path, token string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, n.httpURL()+path, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return http.DefaultClient.Do(r)
}
