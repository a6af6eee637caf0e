package salvage

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

func (p *Plan) addLossf(name, format string, args ...any) {
	p.Losses = append(p.Losses, name+": "+fmt.Sprintf(format, args...))
}

func (p *Plan) addStalef(name, format string, args ...any) {
	p.StaleState = append(p.StaleState, name+": "+fmt.Sprintf(format, args...))
}

// describeLoss reports the losses of a rewritten or exported partition.
func (p *Plan) describeLoss(name string, topic *metadata.Topic, loss partition.SalvageLoss) {
	before := len(p.Losses)
	for _, r := range loss.Lost {
		p.addLossf(name, "offsets %d to %d", r.From, r.To-1)
	}
	for _, f := range loss.Withheld {
		p.addLossf(name, "offsets %d to %d of producer %d, whose transaction may have been aborted",
			f.From, f.To-1, f.ProducerID)
	}
	if loss.EndUnknown {
		p.addLossf(name, "any records from offset %d onward; new records reuse these offsets", loss.End)
	}
	if loss.StartUnknown {
		p.addStalef(name, "records that DeleteRecords or retention removed may reappear")
	}

	// The default cleanup policy is in the node's configuration, which is unknown here.
	policy, explicit := topic.Configs["cleanup.policy"]
	mayBeCompacted := !explicit || strings.Contains(policy, "compact")
	if len(p.Losses) > before && loss.HasKeys && mayBeCompacted {
		p.addStalef(name, "if the topic is compacted, keys that the lost records updated or deleted revert")
	}
}

// Report describes the corruption and its consequences for an operator.
func (p *Plan) Report() string {
	count := make(map[action]int)
	for _, r := range p.replicas {
		count[r.action]++
	}

	noLoss := "\nNo records are lost.\n"
	if len(p.leftToPeers) > 0 {
		noLoss = "\nThe salvaged replicas lose no records.\n"
	}

	report := fmt.Sprintf("Replicas of node %d in %s: %d intact, %d to rewrite, %d unusable.\n",
		p.store.Node.NodeID, p.storeDir, count[copyLog], count[rewriteLog], count[quarantine]) +
		formatSection("Corrupt files", p.store.Problems()) +
		formatSection("Not salvaged; other nodes must rebuild these replicas", p.leftToPeers) +
		cmp.Or(formatSection("Lost", p.Losses), noLoss) +
		formatSection("Stale state", p.StaleState)

	if d := p.store.Node.Displacement; d != nil {
		report += formatSection("Displaced; the cluster may lack this data", d.Losses)
	}

	// The warnings come last, because the sections can have a line for each partition.
	if len(p.leftToPeers) > 0 {
		report += "\nWarning: some replicas were not salvaged, and their copies on other nodes were not checked.\n" +
			"If the cluster status reports corrupt-log for them, they cannot be rebuilt: do not use the new\n" +
			"directory, and follow the runbook corrupt-log. To read their intact records from the old\n" +
			"directory, use --export TOPIC.\n" +
			"Keep the old directory until these partitions have leaders. If that takes a forced recovery,\n" +
			"also check their records first, because the surviving replica can lack acknowledged records.\n"
	}
	if p.rewound {
		report += "\nWarning: revoked access may be restored. Review the ACLs, users and tokens before clients connect.\n"
	}
	return report
}

// NextStep describes how to use the new directory. oldDir is the salvaged directory.
func (p *Plan) NextStep(oldDir string) string {
	if p.store.Node.Displacement != nil {
		return "This store was displaced, so " + readRetired
	}
	return nextStep(p.image, metadata.NodeID(p.store.Node.NodeID), p.store.Node.Incarnation, oldDir)
}

const readRetired = `the copy cannot rejoin the cluster: see "Read a retired disk" in the salvage guide.`

func nextStep(image *metadata.Image, id metadata.NodeID, incarnation uint64, oldDir string) string {
	if image.IsRetired(id, incarnation) {
		return "This disk was declared lost, so " + readRetired
	}

	step := fmt.Sprintf("Start the node with it as data.dir, and never again with %s.", oldDir)
	if len(image.Nodes) > 1 {
		// A disk has no record of a retirement that happened while its node was down.
		step += "\nHowever, if the disk was declared lost or the node has rejoined with another disk,\n" + readRetired
	}
	return step
}

// formatSection returns a heading with indented lines, or "" if there are no lines.
func formatSection(heading string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "\n" + heading + ":\n  " + strings.Join(lines, "\n  ") + "\n"
}

// progressInterval is the minimum interval between progress messages.
const progressInterval = 2 * time.Second

// progress reports the advance of the current step.
type progress struct {
	out             io.Writer
	printed         time.Time
	step            string
	replicas, total int // total is 0 if the step does not count replicas
	bytes           int64
}

func newProgress(out io.Writer) *progress { return &progress{out: out, printed: time.Now()} }

func (p *progress) start(step string, replicas int) {
	*p = progress{out: p.out, printed: p.printed, step: step, total: replicas}
}

func (p *progress) addBytes(n int) {
	p.bytes += int64(n)
	if time.Since(p.printed) < progressInterval {
		return
	}

	p.printed = time.Now()
	line := fmt.Sprintf("%s: %d MiB read", p.step, p.bytes>>20)
	if p.total > 0 {
		line += fmt.Sprintf(", %d of %d replicas", p.replicas, p.total)
	}
	fmt.Fprintln(p.out, line)
}
