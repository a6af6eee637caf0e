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

// setting describes a registry option that has a global value and per-subject overrides.
type setting struct {
	command, short, long string
	aliases              []string
	flag                 string // flag name, also used as the display name
	values               []string
	example              string // example value
	path, field          string // URL path and JSON field in the registry API
	forceHelp            string // help for --force; empty if unsupported
	purgeValue           string // value that purges soft-deleted schemas, if any
	relatedConfig        string // other configuration that a reset also deletes
	needsWritableMode    bool   // a read-only mode rejects changes
}

var compatibilitySetting = setting{
	command: "compatibility-level",
	aliases: []string{"compatibility", "compat"},
	short:   "Manage schema compatibility levels",
	long: `BACKWARD   the new schema can read data written with the previous schema; upgrade consumers first
FORWARD    the previous schema can read data written with the new schema; upgrade producers first
FULL       both BACKWARD and FORWARD
NONE       no compatibility check

Append _TRANSITIVE to BACKWARD, FORWARD or FULL to check against all previous versions instead of only the latest.`,
	flag: "level",
	values: []string{
		"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE",
	},
	example:       "FULL",
	path:          "/config",
	field:         "compatibility",
	relatedConfig: "an alias, normalize, metadata, rule sets",

	needsWritableMode: true,
}

var modeSetting = setting{
	command: "mode",
	short:   "Manage read-write, read-only and import modes",
	long: `READWRITE          allow registering and deleting schemas
READONLY           reject changes
READONLY_OVERRIDE  as the global mode, reject changes regardless of subject modes
IMPORT             allow registering schemas with explicit IDs and versions (schema create --id)

Switching to IMPORT requires --yes, because Confluent's registry permanently purges soft-deleted schemas.
Records that use their IDs can become unreadable.`,
	flag:       "mode",
	values:     []string{"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"},
	example:    "READONLY",
	path:       "/mode",
	field:      "mode",
	forceHelp:  "switch to IMPORT even if schemas exist, which risks ID conflicts",
	purgeValue: "IMPORT",
}

// globalSubject selects the global value, which applies to subjects without an override.
const globalSubject = ""

func displayName(subject string) string { return cmp.Or(subject, "(global)") }

// targetSubjects returns args, preceded by globalSubject if includeGlobal is set or args is empty.
func targetSubjects(args []string, includeGlobal bool) []string {
	if includeGlobal || len(args) == 0 {
		return append([]string{globalSubject}, args...)
	}
	return args
}

// concurrentChanges returns the number of subjects to change at a time. The global value goes
// first, because a global mode can reject the other changes.
func concurrentChanges(includeGlobal bool) int {
	if includeGlobal {
		return 1
	}
	return maxConcurrentRequests
}

func (st setting) pathFor(subject string) string {
	return strings.TrimSuffix(st.path+"/"+url.PathEscape(subject), "/")
}

// settingEntry is the configuration stored at a setting's path.
type settingEntry struct {
	value       string   // empty if only other fields are set
	otherFields []string // names of the other non-null fields
}

// requestEntry sends a request and decodes the entry itself, because the sr client rejects unknown
// values and interprets a missing value as IMPORT.
func (st setting) requestEntry(
	ctx context.Context, s *session, method, subject string, body any,
) (e settingEntry, err error) {
	var resp map[string]json.RawMessage
	if err := s.Do(ctx, method, st.pathFor(subject), body, &resp); err != nil {
		return e, err
	}

	for name, value := range resp {
		switch {
		case string(value) == "null": // The field is not set.
		case name == "compatibilityLevel", name == st.field:
			err = cmp.Or(err, json.Unmarshal(value, &e.value))
		case st.relatedConfig != "":
			e.otherFields = append(e.otherFields, name)
		}
	}

	const maxValueBytes = 64
	isEmpty := e.value == "" && e.otherFields == nil
	if err != nil || isEmpty || len(e.value) > maxValueBytes {
		return settingEntry{}, errInvalidResponse
	}
	slices.Sort(e.otherFields)
	return e, nil
}

// requestValue is like requestEntry but requires the response to contain a value.
func (st setting) requestValue(ctx context.Context, s *session, method, subject string, body any) (string, error) {
	e, err := st.requestEntry(ctx, s, method, subject, body)
	if err == nil && e.value == "" {
		err = errInvalidResponse
	}
	return e.value, err
}

// effectiveValue returns the subject's override or, if it has none, the global value.
func (st setting) effectiveValue(ctx context.Context, s *session, subject string) (string, error) {
	return st.requestValue(sr.WithParams(ctx, sr.DefaultToGlobal), s, http.MethodGet, subject, nil)
}

func (r *registry) settingCommand(k setting) *cobra.Command {
	c := &cobra.Command{
		Use: k.command, Aliases: k.aliases, Short: k.short,
		Long: fmt.Sprintf("Subjects without an override use the global %s.\n\n%s", k.flag, k.long),
	}
	c.AddCommand(r.settingGetCommand(k), r.settingSetCommand(k), r.settingResetCommand(k))
	return c
}

type settingRow struct {
	Subject string `json:"subject"`
	Value   string `json:"value"`
}

func (r *registry) settingGetCommand(k setting) *cobra.Command {
	var includeGlobal bool
	c := &cobra.Command{
		Use:               "get [SUBJECT…]",
		Short:             "Show the effective " + k.flag + " of subjects, or the global value",
		Args:              subjectArgs(cobra.ArbitraryArgs),
		ValidArgsFunction: r.completeSubjects,
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			subjects := targetSubjects(args, includeGlobal)
			results := mapSubjects(ctx, s, maxConcurrentRequests, subjects,
				func(ctx context.Context, subject string) cli.Result {
					value, err := k.getValue(ctx, s, subject)
					return newResult(displayName(subject), value, err)
				})

			var rows []settingRow
			for _, r := range results {
				if r.Error == "" {
					rows = append(rows, settingRow{Subject: r.Name, Value: r.Result})
				}
			}

			if len(rows) == 0 && !s.JSON {
				return cli.JoinFailures(results)
			}
			return errors.Join(s.PrintRows(rows), cli.JoinFailures(results))
		}),
	}
	c.Flags().BoolVar(&includeGlobal, "global", false, "also show the global value")
	return c
}

// getValue is like effectiveValue but fails for an unknown subject.
func (st setting) getValue(ctx context.Context, s *session, subject string) (string, error) {
	if subject == globalSubject {
		return st.effectiveValue(ctx, s, subject)
	}

	override, err := st.requestEntry(ctx, s, http.MethodGet, subject, nil)
	failed := err != nil && !isNotFoundOrUnsupported(err)
	if override.value != "" || failed {
		return override.value, err
	}

	if _, err := s.SubjectVersions(ctx, subject); err != nil {
		return "", err
	}
	value, err := st.effectiveValue(ctx, s, subject)
	if err == nil {
		s.Notef("%s has no %s override.", cli.Sanitize(subject), st.flag)
	}
	return value, err
}

func (r *registry) settingSetCommand(k setting) *cobra.Command {
	var value string
	var includeGlobal, force bool
	var a cli.Approval
	c := &cobra.Command{
		Use:               fmt.Sprintf("set [SUBJECT…] --%s %s", k.flag, strings.ToUpper(k.flag)),
		Short:             "Set the " + k.flag + " of subjects, or the global value",
		Args:              subjectArgs(cobra.ArbitraryArgs),
		ValidArgsFunction: r.completeSubjects,
		Long: fmt.Sprintf(
			"Omit the subject to set the global %s. `troupe registry %s --help` describes the values.",
			k.flag, k.command),
		Example: fmt.Sprintf("  troupe registry %s set orders-value --%s %s", k.command, k.flag, k.example),
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			value = strings.ToUpper(value)
			if !slices.Contains(k.values, value) {
				return cli.Usagef("--%s must be one of %s", k.flag, strings.Join(k.values, ", "))
			}
			if force {
				ctx = sr.WithParams(ctx, sr.Force)
			}

			planText := "would be " + value
			if value == k.purgeValue {
				planText += ", and the registry may permanently purge its soft-deleted schemas"
			} else {
				a.AutoApprove()
			}

			all := mapSubjects(ctx, s, concurrentChanges(includeGlobal), targetSubjects(args, includeGlobal),
				func(ctx context.Context, subject string) cli.Result {
					if a.PlanOnly() {
						return k.planSet(ctx, s, subject, planText, value == k.purgeValue && !force)
					}
					return k.setValue(ctx, s, subject, value)
				})
			return s.PrintOutcome(a, all...)
		}),
	}

	c.Flags().StringVar(&value, k.flag, "", strings.Join(k.values, ", "))
	_ = c.RegisterFlagCompletionFunc(k.flag, cobra.FixedCompletions(k.values, cobra.ShellCompDirectiveNoFileComp))
	c.Flags().BoolVar(&includeGlobal, "global", false, "also set the global value")
	addApprovalFlags(c, &a, k.purgeValue != "", "for "+k.purgeValue)
	if k.forceHelp != "" {
		c.Flags().BoolVar(&force, "force", false, k.forceHelp)
	}
	return c
}

// addApprovalFlags adds the approval flags and hides --yes if it is never needed.
func addApprovalFlags(c *cobra.Command, a *cli.Approval, needed bool, condition string) {
	a.AddConditionalFlags(c, condition)
	c.Flags().Lookup("yes").Hidden = !needed
}

// planSet describes a change of the setting. isImport means that it requests IMPORT without
// --force.
func (st setting) planSet(ctx context.Context, s *session, subject, planText string, isImport bool) cli.Result {
	current, err := st.effectiveValue(ctx, s, subject)
	switch {
	case err != nil:
	case st.needsWritableMode:
		err = s.checkWritable(ctx, subject)
	case isImport && current != st.purgeValue:
		err = s.checkImportable(ctx, subject)
	}
	return newResult(displayName(subject), "is "+current+", "+planText, err)
}

func (st setting) setValue(ctx context.Context, s *session, subject, value string) cli.Result {
	current, err := st.requestValue(ctx, s, http.MethodPut, subject, map[string]string{st.field: value})
	if err == nil && current != value {
		err = fmt.Errorf("the registry set it to %s instead", current)
	}
	return newResult(displayName(subject), "is "+value, err)
}
