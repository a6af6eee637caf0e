package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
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
	result    error
	expires   time.Time
}

func (c *restartCheck) serve(w http.ResponseWriter, r *http.Request) {
	if err := c.check(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "any one node can be stopped")
}

// check returns a recent result, or an error if ctx is done first.
func (c *restartCheck) check(ctx context.Context) error {
	select {
	case <-c.semaphore:
		defer c.semaphore.Release()
	case <-ctx.Done():
		return ctx.Err()
	}

	if !time.Now().Before(c.expires) {
		c.result = c.checkAllNodes()
		c.expires = time.Now().Add(restartCheckTTL)
	}
	return c.result
}

// checkAllNodes runs the checks concurrently, so that they share the health reports. It returns
// the first reason of the lowest blocked node, without the partition name.
func (c *restartCheck) checkAllNodes() error {
	// The result is cached for other callers, so it must not depend on one request's context.
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()

	nodes := slices.Sorted(maps.Keys(c.cluster.Image().Nodes))
	if len(nodes) == 0 {
		return errors.New("this node has no cluster metadata")
	}

	errs := make([]error, len(nodes))
	var checks panics.Group
	for i, id := range nodes {
		checks.Go(func() {
			if blockers := c.cluster.StopBlockers(ctx, id); len(blockers) > 0 {
				_, reason, _ := strings.Cut(blockers[0], ": ")
				errs[i] = fmt.Errorf("a partition depends on node %d (%s); see troupe cluster can-restart %[1]d",
					id, reason)
			}
		})
	}
	checks.Wait()

	return cmp.Or(errs...)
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

		// A node's ID is its pod's ordinal, and a StatefulSet retains the ordinals below replicas.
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
