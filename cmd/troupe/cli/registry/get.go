package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// getOptions holds the flags of `registry schema get`.
type getOptions struct {
	schemaInput
	version                 version
	id                      int
	deleted, text, metadata bool
}

// schemaDetails is a schema and the subject versions that use it.
type schemaDetails struct {
	ID         int                  `json:"id"`
	Type       string               `json:"type"`
	Versions   []sr.SubjectVersion  `json:"versions"`
	Schema     string               `json:"schema"`
	References []sr.SchemaReference `json:"references"`
	Metadata   *sr.SchemaMetadata   `json:"metadata,omitempty"`
	Rules      *sr.SchemaRuleSet    `json:"rules,omitempty"`
}

func newSchemaDetails(id int, s sr.Schema, versions ...sr.SubjectVersion) schemaDetails {
	// Encode empty lists as [] instead of null.
	versions = append([]sr.SubjectVersion{}, versions...)
	references := append([]sr.SchemaReference{}, s.References...)

	return schemaDetails{
		ID:         id,
		Type:       s.Type.String(),
		Versions:   versions,
		Schema:     s.Schema,
		References: references,
		Metadata:   s.SchemaMetadata,
		Rules:      s.SchemaRuleSet,
	}
}

func (r *registry) schemaGetCommand() *cobra.Command {
	g := getOptions{version: latestVersion}
	c := &cobra.Command{
		Use:               "get [SUBJECT]",
		Aliases:           []string{"describe"},
		Short:             "Look up a schema by version, ID or content",
		Args:              subjectArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: r.completeSubjects,
		Long: "Show a schema and the subject versions that use it. --print-schema prints only the schema text, " +
			"indented on a\nterminal. --format awk prints only the versions, and --format json prints all details, " +
			"including references.",
		Example: `  troupe registry schema get orders-value --print-schema         # the latest version
  troupe registry schema get --id 7                              # find the subjects that use a schema ID
  troupe registry schema get orders-value --schema order.avsc    # find the version that matches a file; exit code 1 if none`,
		PreRunE: g.validate,
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			found, err := g.findSchema(withDeleted(ctx, g.deleted), s, strings.Join(args, ""))
			if err == nil && found.Schema == "" {
				err = errInvalidResponse
			}
			if err != nil {
				return requestFailure(err)
			}
			return g.printDetails(s, found)
		}),
	}

	g.addFlags(c)
	g.version.addFlag(c, "version number, or latest")
	addDeletedFlag(c, &g.deleted)
	c.Flags().IntVarP(&g.id, "id", "i", 0, "look up by schema ID, restricted to SUBJECT if given")
	c.Flags().BoolVar(&g.text, "print-schema", false, "print only the schema text")
	c.Flags().BoolVar(&g.metadata, "print-metadata", false, "print the schema's metadata properties")
	c.MarkFlagsMutuallyExclusive(versionFlag, "id", "schema")
	c.MarkFlagsMutuallyExclusive("print-schema", "print-metadata")
	return c
}

func (g *getOptions) validate(c *cobra.Command, args []string) error {
	switch {
	case c.Flags().Changed("id") && g.id < 1:
		return errors.New("--id must be positive")
	case g.id == 0 && len(args) == 0:
		return errors.New("specify a SUBJECT or --id")
	case c.Flags().Changed("schema"):
		return g.loadSchema(c, args)
	}
	return nil
}

func (g *getOptions) findSchema(ctx context.Context, s *session, subject string) (schemaDetails, error) {
	var found sr.SubjectSchema
	var err error
	switch {
	case g.id != 0:
		return s.findByID(withSubjectContext(ctx, subject), g.id, subject)
	case g.file != "":
		found, err = s.findByContent(g.withNormalize(ctx), subject, g.schema)
	default:
		found, err = s.fetchVersion(ctx, subject, g.version)
	}

	use := sr.SubjectVersion{Subject: found.Subject, Version: found.Version}
	return newSchemaDetails(found.ID, found.Schema, use), err
}

// findByID returns a schema and the versions that use it, restricted to subject if that is not
// empty.
func (s *session) findByID(ctx context.Context, id int, subject string) (schemaDetails, error) {
	schema, err := s.SchemaByID(ctx, id)
	if err != nil {
		return schemaDetails{}, err
	}

	all, err := s.versionsUsingID(ctx, id)
	if err != nil && !hasErrorCode(err, sr.ErrSchemaNotFound) { // All versions that used it may be deleted.
		return schemaDetails{}, err
	}

	if subject != "" {
		_, name := splitSubject(subject)
		all = slices.DeleteFunc(all, func(v sr.SubjectVersion) bool {
			_, other := splitSubject(v.Subject)
			return other != name || s.isOtherContext(subject, v.Subject)
		})
		if len(all) == 0 {
			return schemaDetails{},
				fmt.Errorf("schema %d is not a version of %s: omit the subject to list its subjects", id, subject)
		}
	}
	return newSchemaDetails(id, schema, all...), nil
}

type propertyRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func (g *getOptions) printDetails(s *session, t schemaDetails) error {
	text := []byte(strings.TrimSuffix(t.Schema, "\n"))
	switch {
	case s.JSON:
		return s.PrintJSON(t)
	case g.text:
		if cli.IsTerminal(s.Out) {
			text = formatForTerminal(text)
		}
		_, err := s.Out.Write(append(text, '\n'))
		return err
	case g.metadata:
		var rows []propertyRow
		if t.Metadata != nil {
			for _, name := range slices.Sorted(maps.Keys(t.Metadata.Properties)) {
				rows = append(rows, propertyRow{Name: name, Value: t.Metadata.Properties[name]})
			}
		}
		return s.PrintRows(rows)
	}

	var rows []schemaRow
	for _, v := range t.Versions {
		rows = append(rows, schemaRow{Subject: v.Subject, Version: v.Version, ID: t.ID, Type: t.Type})
	}
	if len(rows) == 0 {
		s.Notef("Schema %d exists, but no subject uses it. Use --deleted to show deleted versions.", t.ID)
	}

	if err := s.PrintRows(rows); err != nil || !s.IsText() {
		return err
	}
	_, err := fmt.Fprintf(s.Out, "\n%s\n", formatForTerminal(text))
	return err
}

// Limits for indenting JSON, because the output grows with both size and nesting depth.
const (
	maxIndentBytes = 512 << 10
	maxIndentDepth = 32
)

// formatForTerminal indents a JSON schema within the limits and escapes control characters.
func formatForTerminal(text []byte) []byte {
	var indented bytes.Buffer
	if len(text) <= maxIndentBytes && isShallowJSON(text) && json.Indent(&indented, text, "", "  ") == nil {
		text = indented.Bytes()
	}
	return cli.EscapeControlChars(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
}

// isShallowJSON reports whether the nesting depth of text is at most maxIndentDepth.
func isShallowJSON(text []byte) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for depth := 0; depth <= maxIndentDepth; {
		switch token, err := d.Token(); {
		case err != nil:
			return true
		case token == json.Delim('{'), token == json.Delim('['):
			depth++
		case token == json.Delim('}'), token == json.Delim(']'):
			depth--
		}
	}
	return false
}
