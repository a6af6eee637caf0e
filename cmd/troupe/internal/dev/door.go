package dev

import (
	"context"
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

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
)

// doorPort is where programs on this machine have the cluster suffer what a test wants, from the
// first node's port on.
const doorPort = 5

func (o *Options) door() string { return fmt.Sprintf("127.0.0.1:%d", o.BasePort+doorPort) }

// faults are what a node can suffer, by the path that asks for it.
var faults = map[string]func(*cluster, Node, url.Values) error{
	"pause":     func(c *cluster, n Node, _ url.Values) error { return c.hold(n, true) },
	"resume":    func(c *cluster, n Node, _ url.Values) error { return c.resume(n) },
	"kill":      func(c *cluster, n Node, _ url.Values) error { return c.take(n, (*child).kill) },
	"stop":      func(c *cluster, n Node, _ url.Values) error { return c.take(n, (*child).stop) },
	"restart":   func(c *cluster, n Node, _ url.Values) error { return c.restart(n) },
	"partition": (*cluster).partition,
	"isolate":   func(c *cluster, n Node, _ url.Values) error { return c.cut(n, c.nodes, true) },
	"heal":      func(c *cluster, n Node, _ url.Values) error { return c.cut(n, c.nodes, false) },
	"slow":      inside("slow"), "disk": inside("disk"), "drop": inside("drop"),
}

// doorSays is what the door tells whoever looks at it; %[1]s is its address.
const doorSays = `What the nodes of this cluster are to suffer. node is a number, or all.

curl -X POST 'http://%[1]s/pause?node=2'                # it hangs: connections stay open, nothing is answered
curl -X POST 'http://%[1]s/resume?node=2'
curl -X POST 'http://%[1]s/kill?node=2'                 # kill -9; it stays down
curl -X POST 'http://%[1]s/stop?node=2'                 # in good order; it stays down
curl -X POST 'http://%[1]s/restart?node=2'              # answers when clients can come
curl -X POST 'http://%[1]s/partition?node=1&from=2'     # these two do not reach each other; clients reach both
curl -X POST 'http://%[1]s/isolate?node=2'              # it reaches no other node
curl -X POST 'http://%[1]s/heal?node=all'               # its links are whole again
curl -X POST 'http://%[1]s/slow?node=2&by=300ms'        # every answer is so much later; 0s ends it
curl -X POST 'http://%[1]s/disk?node=2&full=true'       # no room; false ends it
curl -X POST 'http://%[1]s/drop?node=all&api=Produce&next=1'              # the next request on each node never arrives
curl -X POST 'http://%[1]s/drop?node=all&api=Produce&next=1&what=answer'  # it is carried out, and the answer is lost
`

// open opens the door, until the function that it returns is called.
func (c *cluster) open(nodes []Node) (shut func(), err error) {
	l, err := net.Listen("tcp", c.options.door())
	if err != nil {
		return nil, err
	}
	m := http.NewServeMux()
	m.HandleFunc("GET /{$}", httpauth.Local(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, doorSays, c.options.door()) }))
	for name, fault := range faults {
		m.HandleFunc("POST /"+name, httpauth.Local(func(w http.ResponseWriter, r *http.Request) {
			some, err := chosen(nodes, "node", r.FormValue("node"))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			if err := each(some, func(n Node) error { return fault(c, n, r.Form) }); err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		}))
	}
	s := &http.Server{Handler: m, ReadHeaderTimeout: 5 * time.Second}
	go func() { _ = s.Serve(l) }() // until it is closed
	return func() { _ = s.Close() }, nil
}

// chosen are the nodes that a field of a request names.
func chosen(nodes []Node, field, name string) ([]Node, error) {
	if name == "all" {
		return nodes, nil
	}
	id, err := strconv.Atoi(name)
	if err != nil || id < 1 || id > len(nodes) {
		return nil, fmt.Errorf("%s is 1 to %d, or all, and not %q", field, len(nodes), name)
	}
	return nodes[id-1 : id], nil
}

// each does something to nodes at once: one may need others to be ready.
func each(nodes []Node, do func(Node) error) error {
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

// Answers to who asks a cluster that begins or ends.
var (
	errBegins = errors.New("the cluster is not ready yet")
	errEnds   = errors.New("the cluster ends")
)

// ask has the cluster's own goroutine do something, and returns its error.
func (c *cluster) ask(f func() error) error {
	done := make(chan error, 1)
	do := func() {
		if !c.ready {
			done <- errBegins
			return
		}
		done <- f()
	}
	select {
	case c.asked <- do:
		return <-done
	case <-c.ended:
		return errEnds
	}
}

// errDown is the answer to who wants something of a node that does not run.
var errDown = errors.New("it does not run: restart it")

// running is a node's process.
func (c *cluster) running(n Node) (running *child, err error) {
	err = c.ask(func() error {
		if running = c.children[n.ID]; running.over() {
			return errDown
		}
		return nil
	})
	return running, err
}

func (c *cluster) hold(n Node, still bool) error {
	running, err := c.running(n)
	if err != nil {
		return err
	}
	return running.hold(still)
}

// resume has a node go on, which may have missed that its links were cut or mended.
func (c *cluster) resume(n Node) error {
	if err := c.hold(n, false); err != nil {
		return err
	}
	return c.tellCuts(n)
}

// take ends a node, which stays down until it is restarted.
func (c *cluster) take(n Node, end func(*child)) error {
	var running *child
	err := c.ask(func() error {
		running, c.down[n.ID] = c.children[n.ID], true
		return nil
	})
	if err == nil {
		end(running)
	}
	return err
}

// restart starts a node, ending it before if it runs, and waits until it is ready. One that is cut
// from others may not get so far: for that one it waits until it listens.
func (c *cluster) restart(n Node) error {
	if err := c.take(n, (*child).stop); err != nil {
		return err
	}
	cut := false
	err := c.ask(func() error {
		if !c.down[n.ID] {
			return errors.New("somebody else has started it")
		}
		c.down[n.ID], cut = false, len(c.cuts.of(n)) > 0
		return c.start(n)
	})
	if err != nil {
		return err
	}
	if cut {
		return c.tellCuts(n)
	}
	return awaitReady(c.context, []Node{n})
}

// inside has a node itself bring a fault about.
func inside(name string) func(*cluster, Node, url.Values) error {
	return func(c *cluster, n Node, q url.Values) error {
		if _, err := c.running(n); err != nil {
			return err
		}
		return n.post(c.context, name, q)
	}
}

// post asks a node for a fault.
func (n Node) post(ctx context.Context, name string, q url.Values) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://127.0.0.1:%d/dev/%s?%s", n.Port+httpPort, name, q.Encode()), nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusNoContent {
		return nil
	}
	why, err := io.ReadAll(io.LimitReader(answer.Body, 1<<10))
	return errors.Join(errors.New(strings.TrimSpace(string(why))), err)
}
