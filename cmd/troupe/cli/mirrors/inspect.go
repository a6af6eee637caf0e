package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/client/migration"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func (e *Env) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List mirrors and their lag", Args: cobra.NoArgs,
		RunE: e.action(func(ctx context.Context, p *cli.Printer, _ string) error {
			all, err := e.Admin.List(ctx)
			if err != nil {
				return err
			}
			return p.PrintRows(all)
		}),
	}
}

func (e *Env) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status NAME", Short: "Show the state, lag and errors of a mirror's partitions", Args: cobra.ExactArgs(1),
		RunE: e.action(func(ctx context.Context, p *cli.Printer, name string) error {
			status, err := e.Admin.Status(ctx, name)
			if err != nil {
				return err
			}
			return printStatus(p, status)
		}),
	}
}

// listSection returns a section with one row per item.
func listSection(name string, items []string) cli.Section {
	rows := make([]struct {
		Detail string `json:"detail"`
	}, len(items))
	for i, item := range items {
		rows[i].Detail = item
	}
	return cli.Section{Name: name, Rows: rows}
}

func printStatus(p *cli.Printer, s mirror.Status) error {
	var aborted, gaps []string
	if len(s.Partitions) == 0 {
		p.Notef("no topic is mirrored yet, so the lag is unknown; if this persists, check --topics and the problems")
	}
	for _, part := range s.Partitions {
		if part.Skipped > 0 {
			gaps = append(gaps, fmt.Sprintf("%s: the source deleted %d offsets before they were copied, last %d to %d",
				part.Key(), part.Skipped, part.SkippedFrom, part.SkippedTo-1))
		}
		if part.Verifying {
			gaps = append(gaps, fmt.Sprintf("%s: the check for missed tombstones is not complete", part.Key()))
		}
		for _, a := range part.Aborted {
			aborted = append(aborted,
				fmt.Sprintf("%s: producer %d from offset %d", part.Key(), a.ProducerID, a.FirstOffset))
		}
	}
	if len(s.Sync.MovedGroups) > 0 {
		p.Notef("the offsets of moved groups are not copied, because these groups were used on this cluster; " +
			"to copy them again, delete the groups here before the promotion")
	}
	return p.PrintSections(s, "",
		cli.Section{Name: "mirror", Rows: []mirror.Summary{s.Summary}},
		cli.Section{Name: "partitions", Rows: s.Partitions},
		listSection("gaps", gaps),
		listSection("aborted-transactions", aborted), listSection("moved-groups", s.Sync.MovedGroups),
		listSection("problems", s.Sync.Problems), listSection("blockers", s.Blockers))
}

func dialSource(f *cli.SourceFlags) (source.Client, error) {
	settings, err := f.Resolve()
	if err != nil {
		return source.Client{}, err
	}
	return source.New(settings)
}

func (e *Env) checkCommand() *cobra.Command {
	var d definitionFlags
	var scan bool
	c := &cobra.Command{
		Use: "check", Short: "Inspect a source cluster without changing it", Args: cobra.NoArgs,
		Long: `Report the data volume, settings that are not copied, oversized batches, missing permissions and users
to recreate. The command needs no destination cluster. It exits with code 1 if a finding would block the
mirror.`,
		RunE: e.action(func(ctx context.Context, p *cli.Printer, _ string) error {
			settings, err := d.source.Resolve()
			if err != nil {
				return err
			}
			from, err := source.New(settings)
			if err != nil {
				return err
			}
			defer from.Close()
			i, err := migration.Check(ctx, from, d.options, scan)
			if err != nil {
				return err
			}
			if n := slices.Index(i.Users, "User:"+settings.User); n >= 0 {
				p.Notef("%s is the mirror's user: recreate it only if other clients use it", cli.Sanitize(i.Users[n]))
				i.Users = slices.Delete(i.Users, n, n+1)
			}
			var bytes int64
			for _, t := range i.Topics {
				bytes += t.Bytes + t.RemoteBytes
			}
			p.Notef("%d topics, %d groups, %.2f GiB before replication", len(i.Topics), i.Groups,
				float64(bytes)/(1<<30))
			err = p.PrintSections(i, "", cli.Section{Name: "topics", Rows: i.Topics},
				listSection("users-to-recreate", i.Users), cli.Section{Name: "findings", Rows: i.Findings})
			if err == nil && i.Blocked() {
				return errors.New("resolve the blocking findings before you create the mirror")
			}
			return err
		}),
	}
	d.addSelectionFlags(c)
	c.Flags().BoolVar(&scan, "scan", false, "read all batches instead of the first batch of each partition")
	return c
}

func (e *Env) verifyCommand() *cobra.Command {
	var flags cli.SourceFlags
	c := &cobra.Command{
		Use: "verify NAME", Short: "Compare the records of both clusters by checksum", Args: cobra.ExactArgs(1),
		Long: `Read the copied offsets from both clusters and report the first difference in each partition. Compacted
topics are compared by the latest committed record of each key. The command exits with code 1 if it
finds a difference or a stopped partition, or if the source has records that a promoted mirror lacks.`,
		RunE: e.action(func(ctx context.Context, p *cli.Printer, name string) error {
			from, err := dialSource(&flags)
			if err != nil {
				return err
			}
			defer from.Close()
			to, err := e.Tool.Dial(ctx)
			if err != nil {
				return err
			}
			defer to.Close()
			status, err := e.Admin.Status(ctx, name)
			if err != nil {
				return err
			}
			all, err := migration.Verify(ctx, status, from, source.Client{Client: to})
			if err := errors.Join(p.PrintRows(all), err); err != nil {
				return err
			}
			for _, r := range all {
				if r.Difference != "" {
					return fmt.Errorf("%s-%d: %s", r.Topic, r.Partition, r.Difference)
				}
				if r.Uncopied > 0 && status.State.CutOver() {
					return fmt.Errorf("%s-%d: the source has %d offsets after the cutover", r.Topic, r.Partition,
						r.Uncopied)
				}
			}
			if len(all) == 0 {
				return errors.New("the mirror has no topics: check its --topics pattern and the source permissions")
			}
			p.Notef("no difference in %d partitions", len(all))
			return nil
		}),
	}
	flags.AddFlags(c)
	return c
}
