package explain

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// Command returns `troupe explain`. If status is nil, it uses only the Kafka protocol.
func Command(t *cli.Tool, status StatusSource) *cobra.Command {
	c := &cobra.Command{
		Use: "explain", Short: "Diagnose consumer lag, unavailable partitions and other problems",
		Long: "Find the likely causes of a problem, show the evidence and suggest remedies.",
		Example: `  troupe explain lag billing        # diagnose consumer lag
  troupe explain stuck orders-3     # diagnose an unavailable partition
  troupe explain txn till-1         # diagnose a long-running transaction
  troupe explain slow               # diagnose produce latency
  troupe explain node 2             # check a node and its partitions
  troupe explain error 16           # describe a Kafka error code`,
	}
	c.AddCommand(lagCommand(t, status), stuckCommand(t, status), txnCommand(t), nodeCommand(t, status),
		errorCommand())
	return c
}

// Explanation is the diagnosis of a group, partition, transaction, node or error code.
type Explanation struct {
	Subject string  `json:"subject"`
	Summary string  `json:"summary"` // completes a sentence that starts with Subject
	Causes  []Cause `json:"causes"`
}

// Cause is one diagnosed cause of a problem.
type Cause = diagnosis.Finding

// CausesOf converts the findings of an admin API response.
func CausesOf(findings []adminapi.Finding) (all []Cause) {
	for _, f := range findings {
		all = append(all, Cause{
			Code: diagnosis.Code(f.Code), Fault: f.Fault, Cause: f.Cause, Evidence: f.Evidence, Remedies: f.Remedies,
			Nodes: f.Nodes,
		})
	}
	return all
}

// AddCause appends a cause with its evidence and remedies.
func (e *Explanation) AddCause(cause string, evidence, remedies []string) {
	e.Causes = append(e.Causes, Cause{Fault: true, Cause: cause, Evidence: evidence, Remedies: remedies})
}

// runExplainer returns a cobra RunE function that diagnoses the first argument and prints the
// result.
func runExplainer(
	t *cli.Tool, explain func(context.Context, *cli.Session, string) (*Explanation, error),
) func(*cobra.Command, []string) error {
	return t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
		e, err := explain(ctx, s, args[0])
		if err != nil {
			return err
		}
		return e.Print(s.Printer)
	})
}

// Print writes the explanation as text or JSON.
func (e *Explanation) Print(p *cli.Printer) error {
	if p.JSON {
		if e.Causes == nil {
			e.Causes = []Cause{}
		}
		return p.PrintJSON(e)
	}

	fmt.Fprintln(p.Out, cli.Sanitize(e.Subject)+" "+e.Summary)
	PrintCauses(p.Out, e.Causes)
	return nil
}

// PrintCauses writes each finding as a paragraph, escaping non-printable characters.
func PrintCauses(out io.Writer, causes []Cause) {
	printLines := func(label string, lines ...string) {
		for i, line := range lines {
			fmt.Fprintf(out, "%-9s %s\n", cli.IfElse(i == 0, label, ""), cli.EscapeNonPrintable(line))
		}
	}
	for _, f := range causes {
		fmt.Fprintln(out)
		printLines(cli.IfElse(f.Fault, "cause", "note"), f.Cause)
		printLines("evidence", f.Evidence...)
		printLines("remedy", f.Remedies...)
	}
}
