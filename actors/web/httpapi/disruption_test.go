package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// disruptedNode has the given members, each with its stop blockers.
type disruptedNode struct {
	Node
	members map[metadata.NodeID][]string
	unready error
}

func (n *disruptedNode) CheckReady() error { return n.unready }

func (n *disruptedNode) StopBlockers(_ context.Context, id metadata.NodeID) []string {
	return n.members[id]
}

func (n *disruptedNode) Image() *metadata.Image {
	image := metadata.NewMachine().Image()
	for id := range n.members {
		image.Nodes[id] = &metadata.Node{ID: id}
	}
	return image
}

func (n *disruptedNode) handler() http.Handler {
	return Handler(Options{Node: n, Metrics: http.NotFoundHandler(), Gate: httpauth.New(httpauth.Options{Token: "t"})})
}

func TestDisruptionRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &disruptedNode{}
		h := n.handler()
		check := func(situation string, delay time.Duration, want int) {
			actors.Goroutines{}.Wait(delay)
			w := sendLocalRequest(h, "GET", "/disruption/restart")
			if w.Code != want || strings.Contains(w.Body.String(), "payroll") {
				t.Errorf("%s: got status %d and %q, want %d and no topic name", situation, w.Code, w.Body, want)
			}
		}
		check("no metadata", 0, http.StatusServiceUnavailable)
		n.members = map[metadata.NodeID][]string{0: nil, 1: nil, 2: nil}
		check("healthy", restartCheckTTL, http.StatusOK)
		n.members[2] = []string{"payroll-0: its only replica is on this node"}
		check("cached", restartCheckTTL-1, http.StatusOK)
		check("one node is needed", 1, http.StatusServiceUnavailable)
		const want = "node 2 (its only replica is on this node)"
		if got := sendLocalRequest(h, "GET", "/disruption/restart").Body.String(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestDisruptionScaleDown(t *testing.T) {
	for _, c := range []struct {
		replicas string
		unready  error
		want     int
	}{
		{"5", nil, http.StatusOK},
		{"4", nil, http.StatusConflict},
		{"2", nil, http.StatusConflict},
		{"5", errors.New("fenced"), http.StatusServiceUnavailable},
		{"", nil, http.StatusBadRequest},
	} {
		n := &disruptedNode{members: map[metadata.NodeID][]string{0: nil, 4: nil}, unready: c.unready}
		if w := sendLocalRequest(n.handler(), "GET", "/disruption/scale-down?replicas="+c.replicas); w.Code != c.want {
			t.Errorf("%+v: got status %d", c, w.Code)
		}
	}
}
