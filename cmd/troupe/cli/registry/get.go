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

// getting is what the flags of get say.
type getting struct {
	draft
	version                 version
	id                      int
	deleted, text, metadata bool
}

// told is a schema with the versions that it is.
type told struct {
	ID         int                  `json:"id"`
	Type       string               `json:"type"`
	Versions   []sr.SubjectVersion  `json:"versions"`
	Schema     string               `json:"schema"`
	References []sr.SchemaReference `json:"references"`
	Metadata   *sr.SchemaMetadata   `json:"metadata,omitempty"`
	Rules      *sr.SchemaRuleSet    `json:"rules,omitempty"`
}

func toldOf(id int, s sr.Schema, versions ...sr.SubjectVersion) told {
	// JSON has lists, also where they are empty
	versions, s.References = append([]sr.SubjectVersion{}, versions...), append([]sr.SchemaReference{}, s.References...)
	return told{id, s.Type.String(), versions, s.Schema, s.References, s.SchemaMetadata, s.SchemaRuleSet}
}

func (r *registry) schemaGet() *cobra.Command {
	g := getting{version: latest}
	c := &cobra.Command{
		Use: "get [SUBJECT]", Aliases: []string{"describe"}, Short: "A schema: by its version, by its id, or by its text", Args: named(cobra.MaximumNArgs(1)), ValidArgsFunction: r.complete,
		Long: "Finds a schema, and says which versions of which subjects it is. --print-schema prints its text instead: as the registry has it,\n" +
			"or on a terminal indented. --format json has all of it, with what the schema refers to.",
		Example: `  troupe registry schema get orders-value --print-schema         # the latest version
  troupe registry schema get --id 7                              # which subjects have what a record names
  troupe registry schema get orders-value --schema order.avsc    # which version a file is; exit code 1 if none`,
		PreRunE: g.check,
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			found, err := g.find(withDeleted(ctx, g.deleted), s, strings.Join(args, ""))
			if err == nil && found.Schema == "" {
				err = errNoRegistry
			}
			if err != nil {
				return failure(err)
			}
			return g.print(s, found)
		}),
	}
	g.flags(c)
	g.version.flag(c, "its number, or latest")
	deletedFlag(c, &g.deleted)
	c.Flags().IntVarP(&g.id, "id", "i", 0, "the schema with this id; with a subject, only if that has it")
	c.Flags().BoolVar(&g.text, "print-schema", false, "print its text")
	c.Flags().BoolVar(&g.metadata, "print-metadata", false, "print the properties that it was registered with")
	c.MarkFlagsMutuallyExclusive(versionFlag, "id", "schema")
	c.MarkFlagsMutuallyExclusive("print-schema", "print-metadata")
	return c
}

func (g *getting) check(c *cobra.Command, args []string) error {
	switch {
	case c.Flags().Changed("id") && g.id < 1:
		return errors.New("--id is a number from 1 on")
	case g.id == 0 && len(args) == 0:
		return errors.New("say which: a SUBJECT, or --id")
	case c.Flags().Changed("schema"):
		return g.read(c, args)
	}
	return nil
}

func (g *getting) find(ctx context.Context, s *session, subject string) (_ told, err error) {
	var found sr.SubjectSchema
	switch {
	case g.id != 0:
		return s.byID(inContextOf(ctx, subject), g.id, subject)
	case g.file != "":
		found, err = s.lookUp(g.normalizing(ctx), subject, g.schema)
	default:
		found, err = s.version(ctx, subject, g.version)
	}
	return toldOf(found.ID, found.Schema, sr.SubjectVersion{Subject: found.Subject, Version: found.Version}), err
}

// byID finds a schema with all versions that it is, or those of one subject.
func (s *session) byID(ctx context.Context, id int, subject string) (told, error) {
	schema, err := s.SchemaByID(ctx, id)
	if err != nil {
		return told{}, err
	}
	all, err := s.uses(ctx, id)
	if err != nil && !says(err, sr.ErrSchemaNotFound) { // all that it was may be deleted
		return told{}, err
	}
	if subject != "" {
		_, name := splitSubject(subject)
		all = slices.DeleteFunc(all, func(v sr.SubjectVersion) bool {
			_, other := splitSubject(v.Subject)
			return other != name || s.elsewhere(subject, v.Subject)
		})
		if len(all) == 0 {
			return told{}, fmt.Errorf("schema %d is no version of %s: --id alone shows whose it is", id, subject)
		}
	}
	return toldOf(id, schema, all...), nil
}

type propertyRow struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func (g *getting) print(s *session, t told) error {
	switch {
	case s.JSON:
		return s.PrintJSON(t)
	case g.text:
		text := []byte(strings.TrimSuffix(t.Schema, "\n"))
		if cli.IsTerminal(s.Out) {
			text = forPeople(text)
		}
		_, err := s.Out.Write(append(text, '\n'))
		return err
	case g.metadata:
		var rows []propertyRow
		if t.Metadata != nil {
			for _, name := range slices.Sorted(maps.Keys(t.Metadata.Properties)) {
				rows = append(rows, propertyRow{name, t.Metadata.Properties[name]})
			}
		}
		return s.PrintRows(rows)
	}
	var rows []schemaRow
	for _, v := range t.Versions {
		rows = append(rows, schemaRow{v.Subject, v.Version, t.ID, t.Type})
	}
	if len(rows) == 0 {
		s.Notef("Schema %d is there, but no subject has it: --deleted shows whose it was, --print-schema its text.", t.ID)
	}
	return s.PrintRows(rows)
}

// What JSON may have that is indented: each line of it grows by its depth.
const (
	indentedBytes = 512 << 10
	indentedDepth = 32
)

// forPeople is a schema's text for a terminal, which obeys nothing in it.
func forPeople(text []byte) []byte {
	var indented bytes.Buffer
	if len(text) <= indentedBytes && shallow(text) && json.Indent(&indented, text, "", "  ") == nil {
		text = indented.Bytes()
	}
	return cli.EscapeControlChars(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
}

// shallow reports whether no JSON in a text lies deeper than indentedDepth.
func shallow(text []byte) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for depth := 0; depth <= indentedDepth; {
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
