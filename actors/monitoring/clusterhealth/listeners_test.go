package clusterhealth

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// advertise sets the listener hosts of nodes 1 to 3. Node N has the control host hN.
func (c *testCluster) advertise(hosts [3]string) {
	for id, n := range c.Image.Nodes {
		n.Control = fmt.Sprintf("h%d:9093", id)
		for i, host := range strings.Fields(hosts[id-1]) {
			n.Listeners = append(n.Listeners, metadata.Listener{Name: fmt.Sprint("L", i), Host: host, Port: 9092})
		}
	}
}

func TestDuplicateAdvertisedAddress(t *testing.T) {
	for name, test := range map[string]struct {
		hosts   [3]string
		want    []string // kind and node
		healthy bool
	}{
		"distinct":               {hosts: [3]string{"h1", "h2", "h3"}, healthy: true},
		"copied from node 1":     {hosts: [3]string{"h1", "H1", "h3"}, want: []string{"duplicate-address 2"}},
		"copied from node 3":     {hosts: [3]string{"h3", "h2", "h3"}, want: []string{"duplicate-address 1"}},
		"only a load balancer":   {hosts: [3]string{"lb", "lb", "lb"}, want: []string{"duplicate-address 3"}},
		"second listener copied": {hosts: [3]string{"h1 x1", "h2 x1", "h3 x3"}, want: []string{"duplicate-address 2"}},
		"additional loopback listener": {
			hosts:   [3]string{"h1 localhost", "h2 localhost", "h3 localhost"},
			want:    []string{"shared-listener -1"},
			healthy: true,
		},
		"copy with an additional loopback listener": {
			hosts: [3]string{"h1 localhost", "h1 localhost", "h3 localhost"},
			want:  []string{"duplicate-address 2", "shared-listener -1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t)
			c.advertise(test.hosts)
			got := c.Assess()

			var problems []string
			for _, p := range got.Problems {
				problems = append(problems, fmt.Sprint(p.Kind, " ", p.Node))
			}
			checkLines(t, problems, test.want...)

			hasRemedy := strings.Contains(fmt.Sprint(got.Findings), "advertised.listeners")
			if got.Healthy != test.healthy || hasRemedy == test.healthy {
				t.Errorf("got healthy=%t with findings %v, want healthy=%t", got.Healthy, got.Findings, test.healthy)
			}
		})
	}
}

func TestAddressOfFailedNodeCanBeReused(t *testing.T) {
	c := newTestCluster(t)
	c.advertise([3]string{"h1", "h2", "h2"})
	c.kill(2)

	if slices.ContainsFunc(c.Assess().Problems, func(p Problem) bool { return p.Kind == DuplicateAddress }) {
		t.Errorf("got problems %q, want no duplicate address", c.problems())
	}
}

func TestDuplicateAddressIsReportedWhileAnotherNodeIsDown(t *testing.T) {
	c := newTestCluster(t)
	c.advertise([3]string{"h1 x1", "h2 x1", "h3 x3"})
	c.kill(3)

	if !slices.ContainsFunc(c.Assess().Problems, func(p Problem) bool { return p.Kind == DuplicateAddress }) {
		t.Errorf("got problems %q, want a duplicate address", c.problems())
	}
}

func TestNodeListsListenersWithReportedProtocols(t *testing.T) {
	s := newTestCluster(t)
	listeners := []metadata.Listener{{Name: "IN", Host: "a", Port: 1}, {Name: "OUT", Host: "b", Port: 2}}
	s.Image.Nodes[1].Listeners = listeners
	s.Reports[1] = Report{Node: 1, TLSListeners: []string{"OUT"}}

	want := []Listener{{Name: "IN", Address: "a:1"}, {Name: "OUT", Address: "b:2", TLS: true}}
	if got := s.Assess().Nodes[0].Listeners; !slices.Equal(got, want) {
		t.Errorf("got listeners %v, want %v", got, want)
	}

	delete(s.Reports, 1)

	if got := s.Assess().Nodes[0].Listeners; got != nil {
		t.Errorf("got listeners %v without a report, want none, because their protocols are unknown", got)
	}
}
