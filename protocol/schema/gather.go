package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"
)

// What a schema may have, with all that it refers to.
const (
	schemaBytes    = 512 << 10
	mostReferences = 50
)

// part is a schema that another one refers to, by a name.
type part struct{ name, text string }

// gathering is what a schema and those that it refers to have been asked for.
type gathering struct {
	*Registry
	seen  map[sr.SchemaReference]bool
	parts []part // each after those that it refers to
	size  int
}

// unasked is the error of a question that had no answer.
type unasked struct{ error }

// Unwrap makes the cause known to errors.As.
func (u *unasked) Unwrap() error { return u.error }

// ask sends one question to the registry.
func (g *gathering) ask(ctx context.Context, question func(context.Context) (sr.Schema, error)) (sr.Schema, error) {
	s, err := question(ctx)
	var said *sr.ResponseError
	if err != nil && !errors.As(err, &said) && !errors.As(err, new(*http.MaxBytesError)) {
		return s, &unasked{err}
	}
	if g.size += len(s.Schema); g.size > schemaBytes {
		return s, errLarge
	}
	return s, err
}

var errLarge = fmt.Errorf("with all that it refers to it has more than %d KiB", schemaBytes>>10)

// whole asks for a schema and all that it refers to.
func (g *gathering) whole(ctx context.Context, question func(context.Context) (sr.Schema, error)) (sr.Schema, error) {
	s, err := g.ask(ctx, question)
	if err == nil {
		g.seen = map[sr.SchemaReference]bool{}
		err = g.add(ctx, s.References)
	}
	return s, err
}

func (g *gathering) add(ctx context.Context, all []sr.SchemaReference) error {
	for _, one := range all {
		if g.seen[one] {
			continue
		}
		if g.seen[one] = true; len(g.seen) > mostReferences {
			return fmt.Errorf("it refers to more than %d others", mostReferences)
		}
		s, err := g.ask(ctx, func(ctx context.Context) (sr.Schema, error) {
			found, err := g.client.SchemaByVersion(ctx, one.Subject, one.Version)
			return found.Schema, err
		})
		if err == nil {
			err = g.add(ctx, s.References)
		}
		if err != nil {
			return fmt.Errorf("%s, which it refers to: %w", one.Subject, err)
		}
		g.parts = append(g.parts, part{one.Name, s.Schema})
	}
	return nil
}

// compile makes a schema ready. What is amiss in a schema may end no node.
func compile(s sr.Schema, parts []part) (made Schema, err error) {
	defer func() {
		if p := recover(); p != nil {
			made, err = nil, fmt.Errorf("it cannot be read: %v", p)
		}
	}()
	switch s.Type {
	case sr.TypeAvro:
		return compileAvro(s.Schema, parts)
	case sr.TypeProtobuf:
		return compileProtobuf(s.Schema, parts)
	case sr.TypeJSON:
		return plain{}, nil
	}
	return nil, fmt.Errorf("it is of an unknown kind, %v", s.Type)
}

// inWords is an error of the registry's as people read it.
func inWords(err error) error {
	var said *sr.ResponseError
	var sent *unasked
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return errLarge
	case errors.As(err, &said) && said.StatusCode >= 300 && said.StatusCode < 400:
		return errors.New("the registry is elsewhere: it answers with a redirection")
	case errors.As(err, &said):
		return fmt.Errorf("the registry says %d: %.200s", said.StatusCode, said.Error())
	case errors.As(err, &sent):
		if at := new(url.Error); errors.As(err, &at) {
			err = at.Err // which URL that was is in the settings
		}
		// without the cause itself, which would be taken for the cluster's
		return fmt.Errorf("the registry does not answer: %v", err)
	case err != nil:
		return fmt.Errorf("%.300v", err) // it may quote the schema
	}
	return nil
}
