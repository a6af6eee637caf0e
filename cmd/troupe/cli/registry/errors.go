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

// errInvalidResponse indicates a successful HTTP response without the expected content.
var errInvalidResponse = errors.New("invalid schema registry response: check --registry or schema.registry.url")

// hintsByCode maps registry error codes to remedies.
var hintsByCode = map[int]string{
	sr.ErrSubjectNotFound.Code:       "run `troupe registry subject list` to list subjects",
	sr.ErrVersionNotFound.Code:       "run `troupe registry schema list SUBJECT` to list versions",
	sr.ErrSchemaNotFound.Code:        "run `troupe registry schema list` to list schemas",
	sr.ErrOperationNotPermitted.Code: "check the mode with `troupe registry mode get`",
	sr.ErrReferenceExists.Code:       "`troupe registry schema references` lists the referencing schemas",
	sr.ErrContextNotEmpty.Code:       "delete its subjects first, with --permanent",
}

const addressHint = " (check --registry or schema.registry.url)"

const unsupportedHint = "the registry does not support this operation, or the URL is incorrect"

// hintsByStatus maps HTTP status codes to fallback remedies.
var hintsByStatus = map[int]string{
	http.StatusUnauthorized:     "authenticate with schema.registry.basic.auth.user.info or schema.registry.bearer.auth.token",
	http.StatusForbidden:        "request permission from the registry administrator",
	http.StatusNotFound:         unsupportedHint,
	http.StatusMethodNotAllowed: unsupportedHint,
	http.StatusTooManyRequests:  "its rate limit did not admit the request in time; retry later, or increase --timeout",
	http.StatusConflict:         "`troupe registry compatibility-level get` shows the required level",
}

// DescribeError formats a request error with a remedy. It omits the URL, which may contain
// credentials.
func DescribeError(err error) string {
	if resp, ok := errors.AsType[*sr.ResponseError](err); ok {
		return describeResponseError(resp)
	}

	urlErr, isURLErr := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out waiting for the registry (increase --timeout); any requested change may " +
			"still have been applied"
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Sprintf("registry response exceeds %d MiB or contains more than %d values",
			maxResponseBytes>>20, schema.MaxJSONValues(maxResponseBytes))
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
		return errInvalidResponse.Error()
	case isURLErr:
		return "no response from the registry: " + cli.Sanitize(urlErr.Err.Error()) + addressHint
	case errors.Unwrap(err) != nil:
		return "failed to read the registry response: " + cli.Sanitize(errors.Unwrap(err).Error())
	}
	return cli.Sanitize(err.Error())
}

// describeResponseError formats an HTTP error response. It omits bodies that are not registry
// errors, because proxies may echo request credentials.
func describeResponseError(resp *sr.ResponseError) string {
	if resp.StatusCode < http.StatusBadRequest {
		return "the registry returned a redirect, which is not followed; check the registry URL"
	}

	message := http.StatusText(resp.StatusCode)
	if resp.ErrorCode != 0 {
		message = cmp.Or(resp.Message, message)
	}
	text := fmt.Sprintf("the registry returned HTTP %d: %s", resp.StatusCode, cli.Sanitize(message))

	hint := hintsByCode[resp.ErrorCode]
	// A 404xx code means that the endpoint exists.
	if hint == "" && resp.ErrorCode/100 != http.StatusNotFound {
		hint = hintsByStatus[resp.StatusCode]
	}
	if hint != "" {
		text += " (" + hint + ")"
	}
	return text
}

// requestFailure converts a registry request error to a cli.Failure.
func requestFailure(err error) error { return cli.Failure{Err: errors.New(DescribeError(err))} }

// newResult returns a result that reports action on success, or describes err on failure.
func newResult(name, action string, err error) cli.Result {
	if err != nil {
		return cli.Result{Name: name, Result: "failed", Error: DescribeError(err)}
	}
	return cli.Result{Name: name, Result: action}
}

// hasErrorCode reports whether err is a registry response with one of the given error codes.
func hasErrorCode(err error, targets ...*sr.Error) bool {
	resp, ok := errors.AsType[*sr.ResponseError](err)
	return ok && slices.ContainsFunc(targets, func(e *sr.Error) bool { return e.Code == resp.ErrorCode })
}

// isNotFoundOrUnsupported reports whether err is an HTTP 404 or 405 response.
func isNotFoundOrUnsupported(err error) bool {
	resp, ok := errors.AsType[*sr.ResponseError](err)
	return ok && (resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusMethodNotAllowed)
}

// isTransient reports whether err is a response that a busy or restarting registry can cause.
func isTransient(err error) bool {
	resp, ok := errors.AsType[*sr.ResponseError](err)
	return ok && resp.StatusCode >= http.StatusInternalServerError && resp.StatusCode != http.StatusNotImplemented
}
