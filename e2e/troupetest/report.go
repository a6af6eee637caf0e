package troupetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/node"
)

// note notes a call by which something is done to the cluster, for the report.
func (c *Cluster) note(method string, args ...any) {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = fmt.Sprint(a)
	}
	fmt.Fprintf(&c.events, "%8.3fs %s(%s)\n", time.Since(c.began).Seconds(), method, strings.Join(words, ", "))
}

// status is how a broker is.
type status struct {
	Running bool         `json:"Running"`
	Paused  bool         `json:"Paused,omitempty"`
	Unready string       `json:"Unready,omitempty"` // why clients should not come
	Status  *node.Status `json:"Status,omitempty"`
}

// noteStatus notes how a broker is, if it runs.
func (m *member) noteStatus() {
	if m.broker == nil {
		return
	}
	m.status = status{Running: true, Paused: m.gate.isShut(), Status: new(m.broker.Node().Status())}
	if err := m.broker.Unready(); err != nil {
		m.status.Unready = err.Error()
	}
}

// report tells a test that has failed what there is to know of its cluster.
func (c *Cluster) report() {
	for _, m := range c.nodes {
		c.t.Logf("node %d ended with:\n%s", m.id, m.log.last(shownLines))
	}
	if events := c.events.last(shownLines); events != "" {
		c.t.Logf("this was done to the cluster that began at %s:\n%s", c.began.Format("15:04:05.000"), events)
	}
	command := thisRun(c.t.Name(), c.options.seed).command()
	if dir, err := c.writeArtifacts(command); err != nil {
		c.t.Logf("troupetest: the artifacts were not written: %v", err)
	} else {
		c.t.Logf("logs, faults and the status of each node are in %s, which go test -artifacts keeps", dir)
	}
	c.t.Logf("this runs the test again with the same seed:\n%s", command)
}

// writeArtifacts writes them to a directory of the cluster's own: a test may have several.
func (c *Cluster) writeArtifacts(command string) (dir string, err error) {
	if dir, err = os.MkdirTemp(c.t.ArtifactDir(), "cluster-"); err != nil {
		return "", err
	}
	files := map[string]string{"repeat.txt": command + "\n", "faults.txt": c.events.last(keptLines)}
	for _, m := range c.nodes {
		status, _ := json.MarshalIndent(m.status, "", "  ") // it is numbers and words
		files[fmt.Sprintf("node-%d.json", m.id)] = string(status) + "\n"
		files[fmt.Sprintf("node-%d.log", m.id)] = m.log.last(keptLines)
	}
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir, err
}
