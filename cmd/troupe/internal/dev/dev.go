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

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// Options are what a cluster is run with.
type Options struct {
	Binary   string
	Nodes    int
	BasePort int
	Dir      string
	Set      []string // name=value, for every node
	// bytes that each node may use; 0 leaves it to the node, which knows nothing of the others
	Memory int64
	// Args makes a node's command line; Node.ServerArgs is it, tests have others.
	Args func(Node) []string
	Out  io.Writer
	// FirstMessage says what to type for a first message to an address; nil: nothing is said.
	FirstMessage func(address string) string
	// Ready gets one line of JSON once the cluster is ready, see Local; nil: the welcome is told to
	// Out.
	Ready  io.Writer
	Topics []Topic // made before the cluster is called ready
	Secure *Secure // nil: plain listeners only
	// Release is the release of Kafka that the nodes say they are; empty: the newest.
	Release string
	// Color has each node's lines marked in a color of its own.
	Color bool
}

// Node is one node of the cluster.
type Node struct {
	ID    int
	Port  int // Kafka's; control, metrics and bulk are the next three
	Dir   string
	Peers string
	Set   []string

	Memory  int64
	Release string
	CutFrom []int // nodes that it does not reach when it starts
}

// portsEach is how far apart the nodes' ports are; portsUsed how many of them a node takes.
const (
	portsEach = 10
	httpPort  = 2 // a node's metrics, health and operation, from its port on
	portsUsed = doorPort + 1
)

// ServerArgs is the command line of `troupe dev node` for a node, which is `troupe server` with
// faults.
func (n Node) ServerArgs() []string {
	listener := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", n.Port)
	args := []string{
		"dev", "node", fmt.Sprintf("--node.id=%d", n.ID), "--listeners=" + listener, "--advertised.listeners=" + listener,
		"--data.dir=" + n.Dir, "--log.format=text",
	}
	if n.Peers != "" {
		args = append(args, "--peers="+n.Peers)
	}
	if n.Release != "" {
		args = append(args, "--as-version="+n.Release)
	}
	for _, id := range n.CutFrom {
		args = append(args, fmt.Sprintf("--cut-from=%d", id))
	}
	if n.Memory > 0 {
		args = append(args, fmt.Sprintf("--memory=%d", n.Memory))
	}
	for _, s := range append(slices.DeleteFunc(slices.Clone(forDevelopment), inEnvironment), n.Set...) {
		args = append(args, "--set="+s)
	}
	return args
}

// forDevelopment are settings of every node that only production needs otherwise. Options.Set wins,
// and so does a variable.
var forDevelopment = []string{
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0", "replication.factor.clamp.enable=true",
	// The disk is mostly other people's: a twentieth of a laptop's is tens of gigabytes.
	"disk.free.min.percent=0",
}

// inEnvironment reports whether a variable, which nodes inherit, has the setting of a name=value.
func inEnvironment(setting string) bool {
	name, _, _ := strings.Cut(setting, "=")
	_, is := os.LookupEnv(config.Setting{Name: name}.Env())
	return is
}

// nodes lays the nodes out.
func (o *Options) nodes() []Node {
	var peers []string
	all := make([]Node, o.Nodes)
	for i := range all {
		port := o.BasePort + portsEach*i
		all[i] = Node{ID: i + 1, Port: port, Dir: filepath.Join(o.Dir, fmt.Sprintf("node-%d", i+1)), Set: o.Set, Memory: o.Memory, Release: o.Release}
		if o.Secure != nil {
			all[i].Set = append(o.Secure.settings(port), o.Set...)
		}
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
	readyWithin = 60 * time.Second
	readyLook   = 20 * time.Millisecond
)

// inRange tells which node's ports there are none of.
func inRange(nodes []Node) error {
	for _, n := range nodes {
		if last := n.Port + portsUsed - 1; n.Port < 1 || last > 65535 {
			return fmt.Errorf("node %d would need the ports %d to %d: they are 1 to 65535, choose others with --base-port", n.ID, n.Port, last)
		}
	}
	return nil
}

// free tells which port is taken before anything is started.
func free(nodes []Node) error {
	for _, n := range nodes {
		for p := n.Port; p < n.Port+portsUsed; p++ {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", p))
			if err != nil {
				return fmt.Errorf("port %d, which node %d needs, is taken (%w): stop what uses it, or choose others with --base-port", p, n.ID, err)
			}
			l.Close()
		}
	}
	return nil
}

// awaitReady waits until every node says that clients may come.
func awaitReady(ctx context.Context, nodes []Node) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for _, n := range nodes {
		for !isReady(ctx, n) {
			select {
			case <-time.After(readyLook):
			case <-ctx.Done():
				return fmt.Errorf("node %d is not ready after %s: see its lines above", n.ID, readyWithin)
			}
		}
	}
	return nil
}

func isReady(ctx context.Context, n Node) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/readyz", n.Port+httpPort), nil)
	if err != nil {
		return false
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}
