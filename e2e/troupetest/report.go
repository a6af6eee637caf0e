package troupetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
)

// recordEvent adds a method call to the event history for the failure report.
func (c *Cluster) recordEvent(method string, args ...any) {
	formatted := make([]string, len(args))
	for i, a := range args {
		formatted[i] = fmt.Sprint(a)
	}
	fmt.Fprintf(&c.events, "%8.3fs %s(%s)\n", time.Since(c.startTime).Seconds(), method, strings.Join(formatted, ", "))
}

// nodeStatus is the broker state written to the test artifacts.
type nodeStatus struct {
	Running bool         `json:"Running"`
	Paused  bool         `json:"Paused,omitempty"`
	Unready string       `json:"Unready,omitempty"` // readiness error, if any
	Status  *node.Status `json:"Status,omitempty"`
}

// captureStatus saves the broker's status if it is running.
func (n *testNode) captureStatus() {
	if n.broker == nil {
		return
	}
	n.status = nodeStatus{Running: true, Paused: n.gate.isPaused(), Status: new(hooks.Node(n.broker).Status())}
	if err := n.broker.CheckReady(); err != nil {
		n.status.Unready = err.Error()
	}
}

// reportFailure logs diagnostics for a failed test and writes its artifacts.
func (c *Cluster) reportFailure() {
	for _, n := range c.nodes {
		c.t.Logf("node %d log tail:\n%s", n.id, n.log.lastLines(maxPrintedLines))
	}
	if events := c.events.lastLines(maxPrintedLines); events != "" {
		c.t.Logf("cluster events since startup at %s:\n%s", c.startTime.Format("15:04:05.000"), events)
	}

	command := currentTestRun(c.t.Name(), c.options.seed).rerunCommand()
	if dir, err := c.writeArtifacts(command); err != nil {
		c.t.Logf("troupetest: failed to write artifacts: %v", err)
	} else {
		c.t.Logf("node logs, status and fault history are in %s (preserved by go test -artifacts)", dir)
	}
	c.t.Logf("to rerun the test with the same seed:\n%s", command)
}

// writeArtifacts writes diagnostics to a new subdirectory, because a test may have several
// clusters.
func (c *Cluster) writeArtifacts(command string) (dir string, err error) {
	if dir, err = os.MkdirTemp(c.t.ArtifactDir(), "cluster-"); err != nil {
		return "", err
	}

	files := map[string]string{"repeat.txt": command + "\n", "faults.txt": c.events.lastLines(maxRetainedLines)}
	for _, n := range c.nodes {
		status, _ := json.MarshalIndent(n.status, "", "  ") // plain data cannot fail to marshal
		files[fmt.Sprintf("node-%d.json", n.id)] = string(status) + "\n"
		files[fmt.Sprintf("node-%d.log", n.id)] = n.log.lastLines(maxRetainedLines)
	}

	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir, err
}
