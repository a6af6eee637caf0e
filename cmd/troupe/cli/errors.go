package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Failure marks a runtime error, which causes exit code 1. Other command errors are usage errors.
type Failure struct{ Err error }

// Error implements error.
func (f Failure) Error() string { return f.Err.Error() }

// Unwrap returns the underlying error.
func (f Failure) Unwrap() error { return f.Err }

// Failf returns a Failure with a formatted message.
func Failf(format string, args ...any) error { return Failure{fmt.Errorf(format, args...)} }

// errorHints contains remedies for Kafka errors whose description suggests none.
var errorHints = map[*kerr.Error]string{
	kerr.UnknownTopicOrPartition:     "run `troupe topic list` to list topics",
	kerr.TopicAlreadyExists:          "use --if-not-exists to ignore existing topics",
	kerr.InvalidReplicationFactor:    "the replication factor cannot exceed the number of nodes",
	kerr.NonEmptyGroup:               "the group has members: stop its consumers first; `troupe group describe` lists them",
	kerr.UnknownMemberID:             "the group has members: stop its consumers first; `troupe group describe` lists them",
	kerr.GroupIDNotFound:             "run `troupe group list` to list groups",
	kerr.SecurityDisabled:            "the cluster has no authorizer configured",
	kerr.TopicAuthorizationFailed:    "an administrator must grant an ACL: `troupe acl create --help`",
	kerr.GroupAuthorizationFailed:    "an administrator must grant an ACL: `troupe acl create --help`",
	kerr.ClusterAuthorizationFailed:  "an administrator must grant an ACL: `troupe acl create --help`",
	kerr.TransactionalIDNotFound:     "run `troupe txn list` to list transactional IDs",
	kerr.UnsupportedVersion:          "the cluster does not support this feature or has not enabled it",
	kerr.MessageTooLarge:             "raise the topic's max.message.bytes: `troupe topic alter TOPIC --set max.message.bytes=N`",
	kerr.OffsetOutOfRange:            "`troupe topic describe` shows the log start and end offsets",
	kerr.ReassignmentInProgress:      "wait for the current reassignment to complete",
	kerr.SaslAuthenticationFailed:    "check sasl.mechanism, sasl.username and sasl.password",
	kerr.UnsupportedSaslMechanism:    "select a different mechanism: -X sasl.mechanism=…",
	kerr.NotEnoughReplicas:           "too few replicas are in sync: see `troupe topic describe`",
	kerr.RequestTimedOut:             "check for failed nodes and quorum loss with `troupe cluster status`",
	kerr.ResourceNotFound:            "use the corresponding list command to see existing resources",
	kerr.DelegationTokenAuthDisabled: "start every node with the same delegation.token.secret.key",

	kerr.TransactionalIDAuthorizationFailed: "an administrator must grant an ACL: `troupe acl create --help`",
	kerr.DelegationTokenRequestNotAllowed:   "authenticate with SASL or a certificate instead of a delegation token",
	kerr.DelegationTokenAuthorizationFailed: "creating a token for another user requires create_tokens on that user",
}

// ErrorHint returns a remedy for a Kafka error, or "" if none is defined.
func ErrorHint(err *kerr.Error) string { return errorHints[err] }

const timeoutMessage = "timed out waiting for the cluster (increase --timeout, or check for failed nodes and " +
	"quorum loss with `troupe cluster status`)"

// DescribeError formats err for users, including the broker's message and a remedy if available.
func DescribeError(err error, message string) string {
	var coded *kerr.Error
	err = firstShardError(err)

	text := err.Error()
	switch {
	case errors.As(err, &coded):
		text = coded.Message + ": " + Sanitize(cmp.Or(strings.TrimSpace(message), coded.Description))
		if hint := errorHints[coded]; hint != "" {
			text += " (" + hint + ")"
		}
	// franz-go does not export these errors, so only their text identifies them.
	case strings.Contains(text, "request key is unknown"), strings.Contains(text, "broker is too old"):
		text = "the cluster does not support this request; it may be running an older version"
	case text == "unknown broker":
		text = "broker not found (run `troupe broker list` to list brokers)"
	case errors.Is(err, context.DeadlineExceeded):
		text = timeoutMessage
	}
	return text
}

// DescribedError returns an error with the text of DescribeError. Only HasCause can inspect its
// cause, so that no caller describes that cause again.
func DescribedError(err error, message string) error {
	return describedError{text: DescribeError(err, message), cause: err}
}

type describedError struct {
	text  string
	cause error // may be nil
}

func (e describedError) Error() string { return e.text }

// Is implements the search of HasCause.
func (e describedError) Is(target error) bool {
	wanted, ok := target.(wantedCause)
	return ok && HasCause(firstShardError(e.cause), wanted.error)
}

// wantedCause is the target with which HasCause searches the causes of described errors.
type wantedCause struct{ error }

// HasCause is like errors.Is, but also inspects the causes of described errors and failed results.
func HasCause(err, target error) bool {
	return errors.Is(err, target) || errors.Is(err, wantedCause{target})
}

// firstShardError returns the error of the first failing broker if err has several, or else err.
func firstShardError(err error) error {
	if parts, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(parts.Errs) > 0 {
		return parts.Errs[0].Err
	}
	return err
}

// ResponseError converts a response's error code and message to a Failure. It returns nil for code
// 0.
func ResponseError(code int16, message *string) error {
	if err := kerr.ErrorForCode(code); err != nil {
		return Failure{DescribedError(err, *cmp.Or(message, new("")))}
	}
	return nil
}

// CommandError converts err to the final error of a command. It drops broken pipe errors, preserves
// any errors joined with them, and wraps unclassified errors in a Failure.
func CommandError(err error) error {
	err = withoutBrokenPipe(err)
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(Failure)), errors.As(err, new(usageError)):
		return err
	}
	return Failure{DescribedError(err, "")}
}

// multiError is implemented by the result of errors.Join.
type multiError interface{ Unwrap() []error }

// withoutBrokenPipe removes broken pipe errors from err, which may be joined.
func withoutBrokenPipe(err error) error {
	if !isBrokenPipe(err) {
		return err
	}

	var remaining []error
	if all, ok := err.(multiError); ok {
		for _, one := range all.Unwrap() {
			remaining = append(remaining, withoutBrokenPipe(one))
		}
	}
	return errors.Join(remaining...)
}

// isBrokenPipe reports whether err results from writing to a pipe with no reader.
func isBrokenPipe(err error) bool {
	if runtime.GOOS == "windows" {
		const brokenPipe, noData syscall.Errno = 109, 232 // ERROR_BROKEN_PIPE, ERROR_NO_DATA
		return errors.Is(err, brokenPipe) || errors.Is(err, noData)
	}
	return errors.Is(err, syscall.EPIPE)
}

// usageError is a command-line error detected after flag parsing.
type usageError struct{ error }

// UsageError marks err as invalid usage, which causes exit code 2.
func UsageError(err error) error { return usageError{err} }

// Usagef returns a usage error with a formatted message.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }
