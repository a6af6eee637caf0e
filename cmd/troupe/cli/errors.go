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

// Failure is an error of the cluster, or of what it was asked for; every other error of a command
// is one of usage.
type Failure struct{ Err error }

// Error implements error.
func (f Failure) Error() string { return f.Err.Error() }

// Unwrap returns what failed.
func (f Failure) Unwrap() error { return f.Err }

// Failf makes a Failure of a formatted text.
func Failf(format string, args ...any) error { return Failure{fmt.Errorf(format, args...)} }

// advice says what to do about errors of the protocol whose own text does not.
var advice = map[*kerr.Error]string{
	kerr.UnknownTopicOrPartition:     "`troupe topic list` shows those that there are",
	kerr.TopicAlreadyExists:          "--if-not-exists takes it as it is",
	kerr.InvalidReplicationFactor:    "a topic has at most one replica on each node",
	kerr.NonEmptyGroup:               "it has members: stop its consumers first; `troupe group describe` names them",
	kerr.UnknownMemberID:             "the group has members: stop its consumers first; `troupe group describe` names them",
	kerr.GroupIDNotFound:             "`troupe group list` shows those that there are",
	kerr.SecurityDisabled:            "the cluster has no authorizer switched on",
	kerr.TopicAuthorizationFailed:    "ask who administers the cluster for an ACL: `troupe acl create --help`",
	kerr.GroupAuthorizationFailed:    "ask who administers the cluster for an ACL: `troupe acl create --help`",
	kerr.ClusterAuthorizationFailed:  "ask who administers the cluster for an ACL: `troupe acl create --help`",
	kerr.TransactionalIDNotFound:     "`troupe txn list` shows those that there are",
	kerr.UnsupportedVersion:          "this cluster does not have it, or not yet switched on",
	kerr.MessageTooLarge:             "raise the topic's max.message.bytes: `troupe topic alter TOPIC --set max.message.bytes=N`",
	kerr.OffsetOutOfRange:            "`troupe topic describe` shows where the log begins and ends",
	kerr.ReassignmentInProgress:      "wait until its replicas have moved",
	kerr.SaslAuthenticationFailed:    "check sasl.mechanism, sasl.username and sasl.password",
	kerr.UnsupportedSaslMechanism:    "choose another one: -X sasl.mechanism=…",
	kerr.NotEnoughReplicas:           "too few replicas are in sync: `troupe topic describe` shows which",
	kerr.ResourceNotFound:            "the list of the same noun shows those that there are",
	kerr.DelegationTokenAuthDisabled: "start every node with the same delegation.token.secret.key",

	kerr.DelegationTokenRequestNotAllowed:   "log in by SASL or with a certificate, and not by a token",
	kerr.DelegationTokenAuthorizationFailed: "a token of somebody else needs create_tokens on that user",
}

// Advice is what to do about an error of the protocol; "" where its own text says it.
func Advice(err *kerr.Error) string { return advice[err] }

// InWords is an error of the cluster, and the message that came with it, with what to do next.
func InWords(err error, message string) string {
	var coded *kerr.Error
	if parts := new(kadm.ShardErrors); errors.As(err, &parts) && len(parts.Errs) > 0 {
		err = parts.Errs[0].Err // of one broker of several that were asked
	}
	text := err.Error()
	switch {
	case errors.As(err, &coded):
		text = coded.Message + ": " + Harmless(cmp.Or(strings.TrimSpace(message), coded.Description))
		if next := advice[coded]; next != "" {
			text += " (" + next + ")"
		}
	case strings.Contains(text, "request key is unknown"), strings.Contains(text, "broker is too old"):
		text = "the cluster does not know this request: it is older than the feature, or does not have it"
	case text == "unknown broker":
		text = "there is no such broker (`troupe broker list` shows those that there are)"
	case errors.Is(err, context.DeadlineExceeded):
		text = "the cluster did not answer in time (--timeout gives it more; `troupe explain node ID` looks at a node)"
	}
	return text
}

// Refusal is what an answer says that something was refused with; nil if it was not.
func Refusal(code int16, message *string) error {
	if err := kerr.ErrorForCode(code); err != nil {
		return Failure{errors.New(InWords(err, *cmp.Or(message, new(""))))}
	}
	return nil
}

// End is how a command ends: what the cluster said becomes words, and a reader of the output that
// has gone is no failure, and hides none.
func End(err error) error {
	switch err = besidesTheReader(err); {
	case err == nil:
		return nil
	case errors.As(err, new(Failure)), errors.As(err, new(usage)):
		return err
	}
	return Failure{errors.New(InWords(err, ""))}
}

// joined is what errors.Join makes.
type joined interface{ Unwrap() []error }

// besidesTheReader is what else has gone wrong than that the reader of the output has gone.
func besidesTheReader(err error) error {
	if !readerGone(err) {
		return err
	}
	var others []error
	if all, ok := err.(joined); ok {
		for _, one := range all.Unwrap() {
			others = append(others, besidesTheReader(one))
		}
	}
	return errors.Join(others...)
}

// readerGone reports whether an error is that of writing to a pipe that nobody reads any more.
func readerGone(err error) bool {
	if runtime.GOOS == "windows" {
		const brokenPipe, noData syscall.Errno = 109, 232 // ERROR_BROKEN_PIPE, ERROR_NO_DATA
		return errors.Is(err, brokenPipe) || errors.Is(err, noData)
	}
	return errors.Is(err, syscall.EPIPE)
}

// usage is an error of the command line that was found after its flags were read.
type usage struct{ error }

// Usage makes an error one of the command line.
func Usage(err error) error { return usage{err} }

// Usagef is Usage of a formatted text.
func Usagef(format string, args ...any) error { return usage{fmt.Errorf(format, args...)} }
