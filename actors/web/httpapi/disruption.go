package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/storage/panics"
)

// restartCheckTTL limits the rate at which anonymous callers can cause health reports on all nodes.
const restartCheckTTL = 2 * time.Second

// registerDisruptionRoutes adds the checks for orchestrators. Like the probes, they are public, so
// their responses must not name any resource.
func registerDisruptionRoutes(m *httplimit.Mux, n Node) {
	restart := &restartCheck{cluster: n, semaphore: actors.NewSemaphore()}
	m.HandleFunc("GET /disruption/restart", restart.serve)
	m.HandleFunc("GET /disruption/scale-down", scaleDownHandler(n))
}

// restartCheck reports whether can-restart succeeds for every node.
type restartCheck struct {
	cluster ClusterAdmin

	semaphore actors.Semaphore // guards the fields below
	safe      bool
	expires   time.Time
}

func (c *restartCheck) serve(w http.ResponseWriter, r *http.Request) {
	if !c.isSafe(r.Context()) {
		http.Error(w, "at least one node should not be stopped now; see troupe cluster can-restart",
			http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "any one node can be stopped")
}

// isSafe returns a recent result, or false if ctx is done first.
func (c *restartCheck) isSafe(ctx context.Context) bool {
	select {
	case <-c.semaphore:
		defer c.semaphore.Release()
	case <-ctx.Done():
		return false
	}
	if !time.Now().Before(c.expires) {
		c.safe = c.checkAllNodes()
		c.expires = time.Now().Add(restartCheckTTL)
	}
	return c.safe
}

// checkAllNodes runs the checks concurrently, so that they share the health reports.
func (c *restartCheck) checkAllNodes() bool {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	nodes := c.cluster.Image().Nodes
	var blocked atomic.Bool
	var checks panics.Group
	for id := range nodes {
		checks.Go(func() {
			if len(c.cluster.StopBlockers(ctx, id)) > 0 {
				blocked.Store(true)
			}
		})
	}
	checks.Wait()
	return len(nodes) > 0 && !blocked.Load()
}

// scaleDownHandler responds with 200 if a StatefulSet of ?replicas pods contains all members, and
// with 409 if not. An unready node responds with 503, because its metadata may be empty or stale.
func scaleDownHandler(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		replicas, err := strconv.Atoi(r.FormValue("replicas"))
		if err != nil {
			http.Error(w, "parameter \"replicas\" must be an integer", http.StatusBadRequest)
			return
		}
		if err := n.CheckReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		for id := range n.Image().Nodes {
			if int(id) >= replicas {
				http.Error(w, fmt.Sprintf("nodes with ID %d or above are still members: remove each with "+
					"troupe cluster decommission ID --yes --wait", replicas), http.StatusConflict)
				return
			}
		}
		fmt.Fprintf(w, "all members have an ID below %d\n", replicas)
	}
}
