package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// faultAPIPortOffset is the offset of the local fault injection API from the first node's Kafka
// port.
const faultAPIPortOffset = 5

func (o *Options) faultAPIAddress() string {
	return fmt.Sprintf("127.0.0.1:%d", o.BasePort+faultAPIPortOffset)
}

// FaultTokenEnv passes the fault API's token to the nodes. A flag would be visible to other local users, and the
// prefix TROUPE_ is reserved for settings.
const FaultTokenEnv = "_TROUPE_FAULT_TOKEN"

// faultToken returns the administrator's generated password, or an empty string if clients need no password. The
// fault API cannot use the cluster's authentication, because it must work while the nodes are down.
func (c *Credentials) faultToken() string {
	if c == nil || !c.options.SASL {
		return ""
	}
	return c.users[0].Password
}

// faultHandlers maps URL paths to fault injection handlers.
var faultHandlers = map[string]func(*cluster, Node, url.Values) error{
	"pause":     func(c *cluster, n Node, _ url.Values) error { return c.setPaused(n, true) },
	"resume":    func(c *cluster, n Node, _ url.Values) error { return c.resume(n) },
	"kill":      func(c *cluster, n Node, _ url.Values) error { return c.takeDown(n, (*nodeProcess).kill) },
	"stop":      func(c *cluster, n Node, _ url.Values) error { return c.takeDown(n, (*nodeProcess).stop) },
	"restart":   (*cluster).restart,
	"leader":    (*cluster).moveLeader,
	"partition": (*cluster).partitionNode,
	"isolate":   func(c *cluster, n Node, _ url.Values) error { return c.setBlocked(n, c.nodes, true) },
	"heal":      func(c *cluster, n Node, _ url.Values) error { return c.setBlocked(n, c.nodes, false) },
	"slow":      forwardFault("slow"), "disk": forwardFault("disk"), "drop": forwardFault("drop"),
}

// faultAPIHelp is the API's usage page. %[1]s is the API address.
const faultAPIHelp = `Fault injection API. Set node to a node ID or all.

curl -X POST 'http://%[1]s/pause?node=2'                # freeze the process; connections stay open
curl -X POST 'http://%[1]s/resume?node=2'
curl -X POST 'http://%[1]s/kill?node=2'                 # kill -9 without automatic restart
curl -X POST 'http://%[1]s/stop?node=2'                 # shut down gracefully without automatic restart
curl -X POST 'http://%[1]s/restart?node=2'              # restart and wait until the node is ready
curl -X POST 'http://%[1]s/partition?node=1&from=2'     # disconnect two nodes; clients still reach both
curl -X POST 'http://%[1]s/isolate?node=2'              # disconnect from all other nodes
curl -X POST 'http://%[1]s/heal?node=all'               # restore peer connections
curl -X POST 'http://%[1]s/slow?node=2&by=300ms'        # delay every response; 0s resets
curl -X POST 'http://%[1]s/disk?node=2&full=true'       # simulate a full disk; false resets
curl -X POST 'http://%[1]s/drop?node=all&api=Produce&next=1'              # drop the next request on each node
curl -X POST 'http://%[1]s/drop?node=all&api=Produce&next=1&what=response'  # process the request but drop the response
curl 'http://%[1]s/leader?topic=orders&partition=0'                       # wait for a leader and print its ID
curl -X POST 'http://%[1]s/leader?topic=orders&partition=0&node=2'        # transfer the leadership
curl -X POST 'http://%[1]s/reset'                       # undo all faults and wait for recovery
`

// serveFaultAPI starts the fault injection HTTP server and returns a function that stops it.
func (c *cluster) serveFaultAPI(nodes []Node) (closeServer func(), err error) {
	l, err := net.Listen("tcp", c.options.faultAPIAddress())
	if err != nil {
		return nil, err
	}

	m := http.NewServeMux()
	m.HandleFunc("GET /{$}", httpauth.RequireLocal(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, faultAPIHelp, c.options.faultAPIAddress())
	}))
	m.HandleFunc("GET /leader", httpauth.RequireLocal(c.handleGetLeader))
	m.HandleFunc("POST /reset", httpauth.RequireLocal(c.handleReset))

	for name, fault := range faultHandlers {
		m.HandleFunc("POST /"+name, httpauth.RequireLocal(func(w http.ResponseWriter, r *http.Request) {
			targets, err := selectNodes(nodes, "node", r.FormValue("node"))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}

			if err := forEachNode(targets, func(n Node) error { return fault(c, n, r.Form) }); err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		}))
	}

	// The node list needs no token. It reveals only local ports, and a command must not send a
	// password to whichever process has this port.
	handler := http.NewServeMux()
	handler.HandleFunc("GET "+cli.DevNodesPath, httpauth.RequireLocal(c.handleGetNodes))
	handler.Handle("/", faultinject.RequireToken(c.options.Secure.faultToken(), m))

	s := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = s.Serve(l) }() // Serve returns when the server is closed.
	return func() { _ = s.Close() }, nil
}

// handleGetNodes lets commands without an address find the cluster while its first node is down
// or paused. It omits stopped nodes, because any process can bind their ports.
func (c *cluster) handleGetNodes(w http.ResponseWriter, _ *http.Request) {
	nodes := cli.DevNodes{First: c.nodes[0].kafkaAddress()}
	for _, n := range c.nodes {
		if _, err := c.runningProcess(n); err == nil {
			nodes.Running = append(nodes.Running, n.kafkaAddress())
		}
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(nodes) // An error means that the client has disconnected.
}

func (c *cluster) handleGetLeader(w http.ResponseWriter, r *http.Request) {
	p, err := parsePartition(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	m, err := c.awaitLeader(ctx, p)
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"node":%d}`+"\n", m.Leader)
}

func (c *cluster) handleReset(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
	defer cancel()
	if err := c.reset(ctx); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// selectNodes parses a request parameter that contains a node ID or "all".
func selectNodes(nodes []Node, field, name string) ([]Node, error) {
	if name == "all" {
		return nodes, nil
	}

	id, err := strconv.Atoi(name)
	if err != nil || id < 1 || id > len(nodes) {
		return nil, fmt.Errorf("%s must be 1 to %d or all, got %q", field, len(nodes), name)
	}
	return nodes[id-1 : id], nil
}

// forEachNode calls do for all nodes concurrently, because a node's readiness may depend on its
// peers.
func forEachNode(nodes []Node, do func(Node) error) error {
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() {
			if err := do(n); err != nil {
				errs[i] = fmt.Errorf("node %d: %w", n.ID, err)
			}
		})
	}

	all.Wait()
	return errors.Join(errs...)
}

// Errors returned for requests during startup and shutdown.
var (
	errNotReady     = errors.New("the cluster is not ready yet")
	errShuttingDown = errors.New("the cluster is shutting down")
)

// runOnEventLoop runs f on the goroutine that owns the cluster state and returns its error.
func (c *cluster) runOnEventLoop(f func() error) error {
	done := make(chan error, 1)
	do := func() {
		if !c.ready {
			done <- errNotReady
			return
		}
		done <- f()
	}

	select {
	case c.requests <- do:
		return <-done
	case <-c.done:
		return errShuttingDown
	}
}

// errNodeDown is returned when an operation requires a running node.
var errNodeDown = errors.New("node is not running; restart it first")

// runningProcess returns the node's process, or errNodeDown if it has exited.
func (c *cluster) runningProcess(n Node) (process *nodeProcess, err error) {
	err = c.runOnEventLoop(func() error {
		process = c.children[n.ID]
		if process.hasExited() {
			return errNodeDown
		}
		return nil
	})
	return process, err
}

func (c *cluster) setPaused(n Node, paused bool) error {
	process, err := c.runningProcess(n)
	if err != nil {
		return err
	}
	return process.setPaused(paused)
}

// resume resumes a paused node and sends it any network partition changes that it missed.
func (c *cluster) resume(n Node) error {
	if err := c.setPaused(n, false); err != nil {
		return err
	}
	return c.pushBlockedPeers(n)
}

// takeDown terminates a node by calling end and disables its automatic restart.
func (c *cluster) takeDown(n Node, end func(*nodeProcess)) error {
	var process *nodeProcess
	err := c.runOnEventLoop(func() error {
		process = c.children[n.ID]
		c.down[n.ID] = true
		return nil
	})
	if err == nil {
		end(process)
	}
	return err
}

// restart stops a node if necessary, starts it and waits for readiness. A node that is partitioned
// or has no majority may never become ready, so restart then only waits for its HTTP listener.
func (c *cluster) restart(n Node, q url.Values) error {
	if err := c.takeDown(n, (*nodeProcess).stop); err != nil {
		return err
	}

	canBecomeReady := false
	err := c.runOnEventLoop(func() error {
		if !c.down[n.ID] {
			return errors.New("node was started by a concurrent request")
		}

		c.down[n.ID] = false
		isConnected := len(c.blocked.forNode(n)) == 0
		restartsAll := q.Get("node") == "all"
		canBecomeReady = isConnected && (restartsAll || c.hasMajorityWith(n))
		return c.startNode(n)
	})
	if err != nil {
		return err
	}

	if !canBecomeReady {
		return c.pushBlockedPeers(n)
	}
	return awaitReady(c.context, []Node{n})
}

// hasMajorityWith reports whether n and the responsive nodes form a majority. It must run on the
// event loop.
func (c *cluster) hasMajorityWith(n Node) bool {
	count := 0
	for id, process := range c.children {
		if id == n.ID || process.isResponsive() {
			count++
		}
	}
	return count > len(c.nodes)/2
}

// forwardFault returns a handler that forwards the named fault to the node's own HTTP API.
func forwardFault(name string) func(*cluster, Node, url.Values) error {
	return func(c *cluster, n Node, q url.Values) error {
		if _, err := c.runningProcess(n); err != nil {
			return err
		}
		return n.postFault(c.context, name, q)
	}
}

// postFault sends a fault injection request to the node.
func (n Node) postFault(ctx context.Context, name string, q url.Values) error {
	resp, err := n.request(ctx, http.MethodPost, "/dev/"+name+"?"+q.Encode(), n.faultToken)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusNoContent {
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	return errors.Join(errors.New(strings.TrimSpace(string(body))), err)
}
