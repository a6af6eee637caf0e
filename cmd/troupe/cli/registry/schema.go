package registry

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func (r *registry) schemas() *cobra.Command {
	c := &cobra.Command{Use: "schema", Aliases: []string{"schemas"}, Short: "List, read, check, register and delete the versions of subjects"}
	c.AddCommand(r.schemaList(), r.schemaGet(), r.schemaCreate(), r.schemaCheck(), r.schemaReferences(), r.schemaDelete())
	return c
}

// schemaRow is a version of a subject in a list.
type schemaRow struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	Type    string `json:"type"`
}

func (r *registry) schemaList() *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use: "list [SUBJECT…]", Aliases: []string{"ls"}, Short: "The versions of all subjects, or of some, with their ids", Args: named(cobra.ArbitraryArgs), ValidArgsFunction: r.complete,
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			ctx = withDeleted(ctx, deleted)
			all, missing, err := s.versionsOf(ctx, args)
			if err != nil {
				return failure(err)
			}
			return errors.Join(s.list(ctx, all), cli.JoinFailures(missing))
		}),
	}
	deletedFlag(c, &deleted)
	return c
}

// versionsOf finds the versions of some subjects, and which of those have none; or of all subjects.
// It does not ask for all schemas at once: registries cut that answer short, and do not say so.
func (s *session) versionsOf(ctx context.Context, asked []string) (_ []sr.SubjectVersion, missing []cli.Result, err error) {
	subjects := asked
	if len(asked) == 0 {
		if subjects, err = s.allSubjects(ctx); err != nil {
			return nil, nil, err
		}
	}
	found, missing := make([][]sr.SubjectVersion, len(subjects)), make([]cli.Result, len(asked))
	err = each(ctx, subjects, func(ctx context.Context, i int, subject string) error {
		numbers, err := s.SubjectVersions(ctx, subject)
		switch {
		case err != nil && len(asked) > 0:
			missing[i] = resultOf(subject, "", err)
			return nil
		case says(err, sr.ErrSubjectNotFound): // it has been deleted meanwhile
			return nil
		}
		if err := cmp.Or(err, s.keep(len(numbers), subject)); err != nil {
			return err
		}
		for _, n := range numbers {
			found[i] = append(found[i], sr.SubjectVersion{Subject: subject, Version: n})
		}
		return nil
	})
	return slices.Concat(found...), missing, err
}

// list prints versions with their ids and types. Of their schemas nothing is kept.
func (s *session) list(ctx context.Context, all []sr.SubjectVersion) error {
	rows := make([]schemaRow, len(all))
	err := each(ctx, all, func(ctx context.Context, i int, v sr.SubjectVersion) error {
		var found struct {
			ID   int           `json:"id"`
			Type sr.SchemaType `json:"schemaType"`
		}
		err := s.Do(ctx, http.MethodGet, versionPath(v.Subject, v.Version), nil, &found)
		rows[i] = schemaRow{v.Subject, v.Version, found.ID, found.Type.String()}
		return err
	})
	if err != nil {
		return failure(err)
	}
	slices.SortFunc(rows, func(a, b schemaRow) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return s.PrintRows(slices.Compact(rows))
}

func (r *registry) schemaReferences() *cobra.Command {
	var deleted bool
	v := latest
	c := &cobra.Command{
		Use: "references SUBJECT", Aliases: []string{"refs"}, Short: "The schemas that refer to a version of a subject", Args: named(cobra.ExactArgs(1)), ValidArgsFunction: r.complete,
		Long:    "While there are any, the version cannot be deleted. What a schema refers to itself is in `troupe registry schema get --format json`.",
		Example: "  troupe registry schema references money --schema-version 1",
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			ctx = withDeleted(ctx, deleted)
			all, err := s.referrers(ctx, args[0], v)
			if err != nil {
				return failure(err)
			}
			return s.list(ctx, all)
		}),
	}
	v.flag(c, "its number, or latest")
	deletedFlag(c, &deleted)
	return c
}

// referrers finds the versions that refer to one.
func (s *session) referrers(ctx context.Context, subject string, v version) ([]sr.SubjectVersion, error) {
	to, err := s.version(ctx, subject, v)
	if err != nil {
		return nil, err
	}
	var ids []int
	err = s.Do(ctx, http.MethodGet, versionPath(subject, to.Version)+"/referencedby", nil, &ids)
	if err := cmp.Or(err, s.keep(len(ids), "")); err != nil {
		return nil, err
	}
	found := make([][]sr.SubjectVersion, len(ids))
	err = each(inContextOf(ctx, subject), ids, func(ctx context.Context, i, id int) (err error) {
		found[i], err = s.uses(ctx, id)
		return err
	})
	return slices.Concat(found...), err
}

// uses finds the versions that are the schema with an id.
func (s *session) uses(ctx context.Context, id int) ([]sr.SubjectVersion, error) {
	all, err := s.SchemaVersionsByID(ctx, id)
	if err != nil {
		return nil, err
	}
	for _, v := range all {
		if err := s.keep(1, v.Subject); err != nil {
			return nil, err
		}
	}
	return all, nil
}
