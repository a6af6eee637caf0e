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

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// errNoRegistry is the error of an answer that says all is well, and not what it was asked.
var errNoRegistry = errors.New("the answer is not one of a registry of schemas: check --registry, or the setting schema.registry.url")

// adviceByCode says what to do about a registry's own codes of errors.
var adviceByCode = map[int]string{
	sr.ErrSubjectNotFound.Code:       "`troupe registry subject list` shows those that there are",
	sr.ErrVersionNotFound.Code:       "`troupe registry schema list SUBJECT` shows those that there are",
	sr.ErrSchemaNotFound.Code:        "`troupe registry schema list` shows those that there are",
	sr.ErrOperationNotPermitted.Code: "`troupe registry mode get` shows what may be changed",
	sr.ErrReferenceExists.Code:       "`troupe registry schema references` shows who refers to it",
	sr.ErrContextNotEmpty.Code:       "delete its subjects first, with --permanent",
}

const unknownThere = "this registry does not have that, or it is at another URL"

// adviceByStatus says it where only HTTP's status does.
var adviceByStatus = map[int]string{
	http.StatusUnauthorized:     "log in by the setting schema.registry.basic.auth.user.info or schema.registry.bearer.auth.token",
	http.StatusForbidden:        "ask who administers the registry for the right",
	http.StatusNotFound:         unknownThere,
	http.StatusMethodNotAllowed: unknownThere,
	http.StatusConflict:         "`troupe registry compatibility-level get` shows what a new version has to keep to",
}

// inWords is what went wrong with a question, with what to do next. It has no URL in it, which may
// hold a secret.
func inWords(err error) string {
	if said, ok := errors.AsType[*sr.ResponseError](err); ok {
		return refusal(said)
	}
	sent, unanswered := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "the registry did not answer in time (--timeout gives it more); what it was to change may be changed all the same"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Sprintf("an answer of the registry has more than %d MiB, or more than %d values", answerBytes>>20, schema.MostValues(answerBytes))
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
		return errNoRegistry.Error()
	case unanswered:
		return "the registry does not answer: " + cli.Sanitize(sent.Err.Error()) + " (--registry, or the setting schema.registry.url, says where it is)"
	case errors.Unwrap(err) != nil:
		return "the registry's answer cannot be read: " + cli.Sanitize(errors.Unwrap(err).Error())
	}
	return cli.Sanitize(err.Error())
}

// refusal is an answer that says no. A page that is no registry's is not shown: those of proxies
// repeat the request, with its login.
func refusal(said *sr.ResponseError) string {
	if said.StatusCode < http.StatusBadRequest {
		return "the registry is elsewhere: it answers with a redirection, which is not followed"
	}
	message := http.StatusText(said.StatusCode)
	if said.ErrorCode != 0 {
		message = cmp.Or(said.Message, message)
	}
	text := fmt.Sprintf("the registry says %d: %s", said.StatusCode, cli.Sanitize(message))
	next := adviceByCode[said.ErrorCode]
	if next == "" && said.ErrorCode/100 != http.StatusNotFound { // 404xx: it knows the question
		next = adviceByStatus[said.StatusCode]
	}
	if next != "" {
		text += " (" + next + ")"
	}
	return text
}

// failure ends a command with what went wrong with a question.
func failure(err error) error { return cli.Failure{Err: errors.New(inWords(err))} }

// resultOf is what was done to an item, or why not.
func resultOf(name, did string, err error) cli.Result {
	if err != nil {
		return cli.Result{Name: name, Result: "failed", Error: inWords(err)}
	}
	return cli.Result{Name: name, Result: did}
}

// says reports whether the registry has answered with one of some errors.
func says(err error, one ...*sr.Error) bool {
	said, ok := errors.AsType[*sr.ResponseError](err)
	return ok && slices.ContainsFunc(one, func(e *sr.Error) bool { return e.Code == said.ErrorCode })
}

// absent reports whether what was asked for is not there, be it a subject or the question itself.
func absent(err error) bool {
	said, ok := errors.AsType[*sr.ResponseError](err)
	return ok && (said.StatusCode == http.StatusNotFound || said.StatusCode == http.StatusMethodNotAllowed)
}
