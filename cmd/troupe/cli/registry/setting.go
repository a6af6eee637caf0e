package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// setting is what a registry has for all subjects, and each subject may have for itself.
type setting struct {
	noun, short, long string
	aliases           []string
	flag              string // that gives a value, and what people call it
	values            []string
	example           string // of the values
	path, field       string // in the registry's interface
	forced            string // what --force does, if there is one
	purging           string // the value that makes a registry forget deleted schemas, if there is one
	besides           string // what a registry keeps with it, and drops with it
}

var level = setting{
	noun: "compatibility-level", aliases: []string{"compatibility", "compat"}, short: "Which new versions subjects take",
	long: `BACKWARD   consumers with the new schema can read what was written with the one before: consumers change first
FORWARD    consumers with the schema before can read what is written with the new one: producers change first
FULL       both
NONE       any schema is taken

With _TRANSITIVE behind one of the first three that holds for all versions before, and not for the latest only.`,
	flag: "level", values: []string{"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"}, example: "FULL",
	path: "/config", field: "compatibility", besides: "an alias, normalize, metadata, rule sets",
}

var mode = setting{
	noun: "mode", short: "Whether subjects may be changed",
	long: `READWRITE          schemas are registered and deleted
READONLY           they are not
READONLY_OVERRIDE  as the global mode: they are not, whatever mode a subject has
IMPORT             schemas are registered with the ids and versions that they have in another registry (schema create --id)

On the change to IMPORT Confluent's registry forgets deleted schemas for good, and records that name their ids may never be read
again: that change is a plan until --yes.`,
	flag: "mode", values: []string{"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"}, example: "READONLY",
	path: "/mode", field: "mode", forced: "IMPORT although there are schemas already, whose ids may be in the way", purging: "IMPORT",
}

// global stands for all subjects that have no setting of their own.
const global = ""

func nameOf(subject string) string { return cmp.Or(subject, "(global)") }

// meant are the subjects of a command line; without any it means the global setting.
func meant(args []string, globalToo bool) []string {
	if globalToo || len(args) == 0 {
		return append([]string{global}, args...)
	}
	return args
}

func (k setting) at(subject string) string {
	return strings.TrimSuffix(k.path+"/"+url.PathEscape(subject), "/")
}

// entry is what a registry keeps at a setting's path.
type entry struct {
	value  string   // "" if it has only others
	others []string // names of what else it has
}

// ask sends a request whose answer is an entry. The registry's client would refuse values that it
// does not know, and take an answer without any for IMPORT.
func (k setting) ask(ctx context.Context, s *session, method, subject string, body any) (e entry, err error) {
	var said map[string]json.RawMessage
	if err := s.Do(ctx, method, k.at(subject), body, &said); err != nil {
		return e, err
	}
	for name, value := range said {
		switch {
		case string(value) == "null":
		case name == "compatibilityLevel", name == k.field:
			err = cmp.Or(err, json.Unmarshal(value, &e.value))
		case k.besides != "":
			e.others = append(e.others, name)
		}
	}
	const longest = 64
	if err != nil || e.value == "" && e.others == nil || len(e.value) > longest {
		return entry{}, errNoRegistry
	}
	slices.Sort(e.others)
	return e, nil
}

// value is ask where the answer has to have a value.
func (k setting) value(ctx context.Context, s *session, method, subject string, body any) (string, error) {
	e, err := k.ask(ctx, s, method, subject, body)
	if err == nil && e.value == "" {
		err = errNoRegistry
	}
	return e.value, err
}

// counts finds the value that counts for a subject, whether that is its own or not.
func (k setting) counts(ctx context.Context, s *session, subject string) (string, error) {
	return k.value(sr.WithParams(ctx, sr.DefaultToGlobal), s, http.MethodGet, subject, nil)
}

func (r *registry) settings(k setting) *cobra.Command {
	c := &cobra.Command{
		Use: k.noun, Aliases: k.aliases, Short: k.short,
		Long: fmt.Sprintf("A subject has a %s of its own, or else the global one.\n\n%s", k.flag, k.long),
	}
	c.AddCommand(r.settingGet(k), r.settingSet(k), r.settingReset(k))
	return c
}

type settingRow struct {
	Subject string `json:"subject"`
	Value   string `json:"value"`
}

func (r *registry) settingGet(k setting) *cobra.Command {
	var globalToo bool
	c := &cobra.Command{
		Use: "get [SUBJECT…]", Short: "The " + k.flag + " that counts for subjects, or the global one", Args: named(cobra.ArbitraryArgs), ValidArgsFunction: r.complete,
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			var rows []settingRow
			var failed []cli.Result
			for _, subject := range meant(args, globalToo) {
				if value, err := k.get(ctx, s, subject); err != nil {
					failed = append(failed, resultOf(nameOf(subject), "", err))
				} else {
					rows = append(rows, settingRow{nameOf(subject), value})
				}
			}
			if len(rows) == 0 && !s.JSON {
				return cli.JoinFailures(failed)
			}
			return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
		}),
	}
	c.Flags().BoolVar(&globalToo, "global", false, "the global one, too")
	return c
}

// get is counts, but fails for a name that is nothing to the registry.
func (k setting) get(ctx context.Context, s *session, subject string) (string, error) {
	if subject == global {
		return k.counts(ctx, s, subject)
	}
	own, err := k.ask(ctx, s, http.MethodGet, subject, nil)
	if own.value != "" || err != nil && !absent(err) {
		return own.value, err
	}
	if _, err := s.SubjectVersions(ctx, subject); err != nil {
		return "", err
	}
	value, err := k.counts(ctx, s, subject)
	if err == nil {
		s.Notef("%s has no %s of its own.", cli.Sanitize(subject), k.flag)
	}
	return value, err
}

func (r *registry) settingSet(k setting) *cobra.Command {
	var value string
	var globalToo, force bool
	var a cli.Approval
	c := &cobra.Command{
		Use: fmt.Sprintf("set [SUBJECT…] --%s %s", k.flag, strings.ToUpper(k.flag)), Short: "Give subjects a " + k.flag + " of their own, or change the global one",
		Args: named(cobra.ArbitraryArgs), ValidArgsFunction: r.complete,
		Long:    fmt.Sprintf("Without a subject the global %s changes. `troupe registry %s --help` says what each means.", k.flag, k.noun),
		Example: fmt.Sprintf("  troupe registry %s set orders-value --%s %s", k.noun, k.flag, k.example),
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			if value = strings.ToUpper(value); !slices.Contains(k.values, value) {
				return cli.Usagef("--%s is one of %s", k.flag, strings.Join(k.values, ", "))
			}
			if force {
				ctx = sr.WithParams(ctx, sr.Force)
			}
			would := "would be " + value
			if value == k.purging {
				would += ", and the registry may forget its deleted schemas for good"
			} else {
				a.AutoApprove()
			}
			var all []cli.Result
			for _, subject := range meant(args, globalToo) {
				if a.PlanOnly() {
					all = append(all, k.plan(ctx, s, subject, would))
				} else {
					all = append(all, k.set(ctx, s, subject, value))
				}
			}
			return s.end(a, all...)
		}),
	}
	c.Flags().StringVar(&value, k.flag, "", strings.Join(k.values, ", "))
	_ = c.RegisterFlagCompletionFunc(k.flag, cobra.FixedCompletions(k.values, cobra.ShellCompDirectiveNoFileComp))
	c.Flags().BoolVar(&globalToo, "global", false, "the global one, too")
	approvalFlags(c, &a, k.purging != "", "for "+k.purging)
	if k.forced != "" {
		c.Flags().BoolVar(&force, "force", false, k.forced)
	}
	return c
}

// approvalFlags shows --yes only where some cases need it.
func approvalFlags(c *cobra.Command, a *cli.Approval, needed bool, cases string) {
	a.AddConditionalFlags(c, cases)
	c.Flags().Lookup("yes").Hidden = !needed
}

func (k setting) plan(ctx context.Context, s *session, subject, would string) cli.Result {
	is, err := k.counts(ctx, s, subject)
	return resultOf(nameOf(subject), "is "+is+", "+would, err)
}

func (k setting) set(ctx context.Context, s *session, subject, value string) cli.Result {
	is, err := k.value(ctx, s, http.MethodPut, subject, map[string]string{k.field: value})
	if err == nil && is != value {
		err = fmt.Errorf("the registry has made it %s", is)
	}
	return resultOf(nameOf(subject), "is "+value, err)
}
