package explain

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Command is the command that explains.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "explain", Short: "Why something does not go on, and what mends it",
		Long: "Looks for the cause of what does not go on as it should, shows what speaks for it, and the command that mends it.",
		Example: `  troupe explain lag billing        # why a group is behind
  troupe explain stuck orders/3     # why a partition takes or gives nothing
  troupe explain txn till-1         # why a transaction does not end, and whom it holds back
  troupe explain slow               # where the time of writes goes
  troupe explain node 2             # what a node holds up
  troupe explain error 16           # what an error of Kafka's protocol means`,
	}
	c.AddCommand(lag(t), stuck(t), transaction(t), node(t), code())
	return c
}

// Explanation is what was found about one thing.
type Explanation struct {
	About    string  `json:"about"`
	Is       string  `json:"is"` // how it is, in a sentence
	Findings []Cause `json:"causes"`
}

// Cause is one reason why something is as it is.
type Cause struct {
	Cause    string   `json:"cause"`
	Evidence []string `json:"evidence"`
	Mend     []string `json:"mend"` // commands, or what else to do
}

// Add adds a cause, what speaks for it, and what mends it.
func (e *Explanation) Add(why string, evidence, mend []string) {
	e.Findings = append(e.Findings, Cause{why, evidence, mend})
}

// explained makes a command of what explains one thing.
func explained(t *cli.Tool, what func(context.Context, *cli.Session, string) (*Explanation, error)) func(*cobra.Command, []string) error {
	return t.Ask(func(ctx context.Context, s *cli.Session, args []string) error {
		e, err := what(ctx, s, args[0])
		if err != nil {
			return err
		}
		return e.Print(s.Printer)
	})
}

// Print prints what was found.
func (e *Explanation) Print(p *cli.Printer) error {
	if p.JSON {
		return p.PrintJSON(e)
	}
	fmt.Fprintln(p.Out, cli.Sanitize(e.About)+" "+e.Is)
	for _, f := range e.Findings {
		fmt.Fprintln(p.Out, "\ncause     "+f.Cause)
		for i, line := range f.Evidence {
			fmt.Fprintf(p.Out, "%-9s %s\n", cli.IfElse(i == 0, "evidence", ""), line)
		}
		for i, line := range f.Mend {
			fmt.Fprintf(p.Out, "%-9s %s\n", cli.IfElse(i == 0, "do", ""), line)
		}
	}
	return nil
}

// few joins some names, and says how many there are if they are many.
func few(all []string) string {
	const most = 6
	if len(all) <= most {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), len(all)-most)
}
