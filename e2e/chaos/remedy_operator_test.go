//go:build linux && root

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The operator takes nodes, files and commands only from printed text. It uses machineState only
// to decide whether an action is possible, and whether the printed condition of a command holds.

// printedStatus is the output of "troupe cluster status".
type printedStatus struct {
	observer *cluster.Node
	text     string
	healthy  bool
	findings []printedFinding
}

// reportsProblem reports whether the status can explain a blocked client. A group that waits for a
// former member is listed as a problem, although the cluster is healthy.
func (s printedStatus) reportsProblem() bool {
	return !s.healthy || strings.Contains(s.text, "\nconsumers-blocked ")
}

// isSettled reports whether the cluster is healthy and has finished rebuilding its replicas.
func (s printedStatus) isSettled() bool {
	return s.healthy && strings.Contains(s.text, ", moving 0;") && !strings.Contains(s.text, "too-few-replicas")
}

// printedFinding is one paragraph of "troupe cluster status" or "troupe explain".
type printedFinding struct {
	evidence string // one line per item
	remedies []string
}

// findingLine matches a line of a finding. A blank label continues the previous label.
var findingLine = regexp.MustCompile(`^(cause    |note     |evidence |remedy   |         ) (.+)$`)

func parseFindings(text string) (findings []printedFinding) {
	label := ""
	for line := range strings.SplitSeq(text, "\n") {
		m := findingLine.FindStringSubmatch(line)
		if m == nil {
			label = ""
			continue
		}
		if next := strings.TrimSpace(m[1]); next != "" {
			label = next
		}

		switch last := len(findings) - 1; label {
		case "cause", "note":
			findings = append(findings, printedFinding{})
		case "evidence":
			findings[last].evidence += m[2] + "\n"
		case "remedy":
			findings[last].remedies = append(findings[last].remedies, m[2])
		}
	}
	return findings
}

// shell runs a command line on the node's host, and confirms any prompt about data loss.
func (d *drill) shell(ctx context.Context, n *cluster.Node, line string) (string, error) {
	binary, err := cluster.Binary()
	d.must("find the binary", err)

	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", "-c", `troupe() { exec "$BINARY" "$@"; }; `+line)
	cmd.Env = []string{"BINARY=" + binary, "TROUPE_ADMIN_ADDRESS=" + n.MetricsAddr(), "TROUPE_BROKERS=" + n.Addr()}
	cmd.Stdin = strings.NewReader("I accept data loss\n")
	cmd.Stdout = &output
	cmd.Stderr = &output
	d.must("start a shell", d.lab.Host(int(n.ID)).Do(cmd.Start))

	err = cmd.Wait()
	return output.String(), err
}

// pickObserver returns a random node that runs with its own data.
func (d *drill) pickObserver() *cluster.Node {
	var observer *cluster.Node
	polltest.Eventually(d.t, "a member reports the status", func(ctx context.Context) error {
		observer = d.members[d.random.IntN(len(d.members))]
		status, err := observer.Health(ctx)
		if err == nil && status.ClusterID != d.clusterID {
			err = fmt.Errorf("node %d reports the cluster %q", observer.ID, status.ClusterID)
		}
		return err
	})
	return observer
}

func (d *drill) readStatus(observer *cluster.Node) printedStatus {
	text, err := d.shell(polltest.Context(d.t), observer, "troupe cluster status")
	return printedStatus{observer: observer, text: text, healthy: err == nil, findings: parseFindings(text)}
}

// followRemedies performs at most one remedy, and reports whether it did. It prefers repairs to
// commands that give up a disk, and picks a random command, because each must work.
func (d *drill) followRemedies(status printedStatus) bool {
	var commands []string
	for _, f := range d.withExplanations(status) {
		for _, remedy := range f.remedies {
			if strings.HasPrefix(remedy, "troupe ") {
				commands = append(commands, remedy)
			} else if m := quorumLossRemedy.FindStringSubmatch(remedy); m != nil {
				commands = append(commands, quorumLossGuideCommand(m[1]))
			} else if d.performRemedy(remedy, f.evidence) {
				d.logf("performed: %s", remedy)
				return true
			}
		}
	}

	commands = slices.DeleteFunc(commands, func(command string) bool { return !d.shouldRun(command) })
	if len(commands) == 0 {
		return false
	}
	d.runRemedy(status.observer, commands[d.random.IntN(len(commands))])
	return true
}

var quorumLossRemedy = regexp.MustCompile(
	`^only if nodes (.+) permanently lost their disks, follow the section on permanent quorum loss`)

// quorumLossGuideCommand returns the command of the guide that quorumLossRemedy refers to.
func quorumLossGuideCommand(nodes string) string {
	return "troupe cluster recover --lost " + strings.ReplaceAll(nodes, " ", "") +
		"   # only after permanent disk loss; from the guide"
}

// withExplanations returns the findings of the status, and of the explain commands that it prints.
func (d *drill) withExplanations(status printedStatus) []printedFinding {
	findings := slices.Clone(status.findings)
	for _, f := range status.findings {
		for _, remedy := range f.remedies {
			if !strings.HasPrefix(remedy, "troupe explain ") {
				continue
			}

			// The node may still be starting. Without an explanation, the service does not return.
			if output, err := d.shell(polltest.Context(d.t), status.observer, remedy); err != nil {
				d.logOnce("failed: "+remedy, output)
			} else {
				findings = append(findings, parseFindings(output)...)
			}
		}
	}
	return findings
}

// shouldRun reports whether the condition in a command's comment holds.
func (d *drill) shouldRun(command string) bool {
	_, comment, _ := strings.Cut(command, "# ")
	switch {
	case strings.HasPrefix(command, "troupe explain "), strings.HasPrefix(command, "troupe cluster status "):
		return false // These commands only diagnose, and have already run.
	case comment == "only if its disk is lost", strings.HasPrefix(comment, "only after permanent disk loss;"):
		hasDisk := func(n *cluster.Node) bool { return !d.machines[n.ID].diskLost }
		return d.hasLostDisk && !slices.ContainsFunc(d.nodesIn(command), hasDisk)
	case comment != "":
		d.logOnce("skipped: "+command, "")
		return false
	}
	return true
}

// runRemedy runs a printed command unchanged. It may fail only if it is no longer printed, or
// briefly, as during an election.
func (d *drill) runRemedy(observer *cluster.Node, command string) {
	isPrinted := func(f printedFinding) bool { return slices.Contains(f.remedies, command) }
	err := polltest.Poll(d.patience, func(context.Context) error {
		output, err := d.shell(polltest.Context(d.t), observer, command)
		if err == nil {
			d.logf("ran: %s", command)
			for _, n := range d.nodesIn(command) {
				d.machines[n.ID].diskLost = false
			}
			return nil
		}

		d.logf("failed: %s\n%s", command, output)
		if !slices.ContainsFunc(d.withExplanations(d.readStatus(observer)), isPrinted) {
			return nil
		}
		return err
	})
	d.must("run the printed remedy "+command, err)
}

var nodeIDPattern = regexp.MustCompile(`\d+`)

// nodesIn returns the nodes whose IDs occur in text.
func (d *drill) nodesIn(text string) (nodes []*cluster.Node) {
	for _, number := range nodeIDPattern.FindAllString(text, -1) {
		id, err := strconv.Atoi(number)
		d.must("parse a node ID", err)
		nodes = append(nodes, d.node(id))
	}
	return nodes
}

// repair acts on one node, and reports whether an action was possible and necessary.
type repair func(d *drill, n *cluster.Node, evidence string) bool

// repairs maps a regular expression for the start of a remedy to its action. NODES stands for the
// nodes to act on. Without it, the action applies to the nodes in the evidence.
var repairs = map[string]repair{
	"start NODES$":                                                          (*drill).startNode,
	"start NODES, or restore the network":                                   (*drill).startNode,
	"start NODES, and check its log if it exits":                            (*drill).startNodeOrFollowLog,
	"start NODES with an empty data directory":                              (*drill).startWithEmptyDir,
	"restore NODES$":                                                        (*drill).startNode,
	"restart NODES with the original data":                                  (*drill).restoreOriginalDir,
	"stop NODES, and restore the original data.dir":                         (*drill).stopEmptyNode,
	"choose the cluster to keep and stop the nodes":                         (*drill).leaveForeignCluster,
	"set advertised.listeners to an address":                                (*drill).advertiseOwnAddress,
	"give the node's user access to the reported":                           (*drill).grantFileAccess,
	"correct the reported startup file":                                     (*drill).correctStartupFile,
	"correct the file, which the node rereads":                              (*drill).correctStartupFile,
	"free space on NODES: enlarge its disk, or move":                        (*drill).freeSpace,
	"resolve the reported error; if its cause is unclear, restart the node": (*drill).restartNode,
}

// performRemedy performs a remedy that is not a command, and reports whether it changed anything.
func (d *drill) performRemedy(remedy, evidence string) (changed bool) {
	for start, action := range repairs {
		pattern := "^" + strings.Replace(start, "NODES", `nodes? (\d+(?:, \d+)*)`, 1)
		m := regexp.MustCompile(pattern).FindStringSubmatch(remedy)
		if m == nil {
			continue
		}

		nodes := strings.Join(evidenceNode.FindAllString(evidence, -1), " ")
		if len(m) > 1 {
			nodes = m[1]
		}
		for _, n := range d.nodesIn(nodes) {
			changed = action(d, n, evidence) || changed
		}
		return changed
	}

	// Advice about an election or an overloaded test machine needs no action. If the remedy was
	// necessary, the service does not return.
	d.logOnce("skipped: "+remedy, "")
	return false
}

var evidenceNode = regexp.MustCompile(`(?m)^node \d+`)

// startNode starts a stopped node, unless its disk is lost and the cluster still expects it.
func (d *drill) startNode(n *cluster.Node, _ string) bool {
	if n.Running() || d.machines[n.ID].diskLost {
		return false
	}

	n.Start()
	if d.machines[n.ID].originalDir != "" {
		n.ExpectCrash()
	}
	return true
}

func (d *drill) startWithEmptyDir(n *cluster.Node, _ string) bool {
	if n.Running() {
		return false
	}

	n.Wipe()
	n.Start()
	return true
}

// startNodeOrFollowLog is like startNode, but first corrects the cause of an exit that it knows.
func (d *drill) startNodeOrFollowLog(n *cluster.Node, evidence string) bool {
	if !n.Running() && strings.Contains(n.Tail(5), "check data.dir") {
		return d.restoreOriginalDir(n, evidence)
	}
	return d.startNode(n, evidence)
}

func (d *drill) restartNode(n *cluster.Node, _ string) bool {
	restartWith(n)
	return true
}

// stopEmptyNode stops a node whose disk is lost. Its original data cannot be restored.
func (d *drill) stopEmptyNode(n *cluster.Node, _ string) bool {
	if !n.Running() || !d.machines[n.ID].diskLost {
		return false
	}
	n.Crash()
	return true
}

func (d *drill) restoreOriginalDir(n *cluster.Node, _ string) bool {
	m := d.machines[n.ID]
	if m.originalDir == "" {
		return false
	}

	n.Crash()
	n.Wipe()
	d.must("restore the data directory", os.Rename(m.originalDir, n.Data()))
	m.originalDir = ""
	n.Start()
	return true
}

// leaveForeignCluster restores a node's original directory or, if it has none, an empty one. A node
// that lost its disk can have joined the cluster of a peer that runs with a foreign disk.
func (d *drill) leaveForeignCluster(n *cluster.Node, evidence string) bool {
	if d.restoreOriginalDir(n, evidence) {
		return true
	}

	status, err := n.Health(polltest.Context(d.t))
	isForeign := err == nil && status.ClusterID != "" && status.ClusterID != d.clusterID
	if !isForeign {
		return false
	}

	n.Crash()
	n.Wipe()
	startEmpty(n)
	return true
}

func (d *drill) advertiseOwnAddress(n *cluster.Node, _ string) bool {
	m := d.machines[n.ID]
	if !m.duplicateAddress {
		return false
	}

	m.duplicateAddress = false
	restartWith(n, "--advertised.listeners=PLAINTEXT://"+n.Addr())
	return true
}

func (d *drill) grantFileAccess(n *cluster.Node, evidence string) bool {
	m := d.machines[n.ID]
	if m.unreadableFile == "" || !strings.Contains(evidence, m.unreadableFile) {
		return false
	}

	d.must("grant access to the file", os.Chmod(m.unreadableFile, 0o600))
	m.unreadableFile = ""
	return true
}

func (d *drill) correctStartupFile(n *cluster.Node, evidence string) bool {
	m := d.machines[n.ID]
	if m.rejectedFile == "" || !strings.Contains(evidence, m.rejectedFile) {
		return false
	}

	// The file still declares the topic, which the node must not create if it later runs in a foreign
	// cluster: franz-go permanently fails a topic whose ID changes.
	text := fmt.Sprintf("topics: [{name: %s}]\n", replicatedTopic)
	d.must("correct the startup file", os.WriteFile(m.rejectedFile, []byte(text), 0o600))
	m.rejectedFile = ""
	return true
}

func (d *drill) freeSpace(n *cluster.Node, _ string) bool {
	m := d.machines[n.ID]
	if !m.diskFull {
		return false
	}

	d.applyFault(&Fault{Kind: "full-disk", Nodes: []int{int(n.ID)}}, phaseEnd)
	m.diskFull = false
	return true
}
