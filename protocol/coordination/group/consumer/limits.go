package consumer

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// Config holds the Kafka settings for consumer groups.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It applies after failover until a member
	// sends a heartbeat.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// Assignors lists the allowed assignor names. It must not be empty; the first name is the
	// default.
	Assignors []string
	// DisableMixedGroups prevents classic and consumer protocol members from sharing a group.
	DisableMixedGroups bool
	// DisableUpgrade prevents the conversion of non-empty classic groups.
	DisableUpgrade bool
	// EnableDowngrade converts a consumer group to a classic group when only classic members
	// remain.
	EnableDowngrade bool
	// AssignmentInterval is the minimum time between assignments. It batches concurrent membership
	// changes.
	AssignmentInterval member.Interval
}

// Limits for consumer group members, in addition to those in package member.
const (
	maxRegexBytes      = 1024
	maxOwnedPartitions = 1_000_000 // per heartbeat, including duplicates
	// maxRegexInstructions limits the compiled program, which runs against every topic name. A
	// repetition up to the maximum name length, such as `[a-z]{1,249}`, takes about 500 instructions.
	maxRegexInstructions = 1024
)

// validateHeartbeat checks the fields of r independently of group state.
func (s *Service) validateHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	sender := senderOf(r)
	sender.AllowEmptyID = r.Version < 1 && r.MemberEpoch == member.JoinEpoch
	if err := sender.Validate(); err != nil {
		return err
	}

	switch {
	case r.RebalanceTimeoutMillis < -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs can't be negative.")
	case ownedPartitions(r.Topics).count() > maxOwnedPartitions:
		return protocol.Errorf(kerr.InvalidRequest, "TopicPartitions can't be more than 1000000.")
	case r.ServerAssignor != nil && !slices.Contains(s.config.Assignors, *r.ServerAssignor):
		return protocol.Errorf(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.",
			*r.ServerAssignor,
			strings.Join(s.config.Assignors, ", "))
	}

	if r.MemberEpoch == member.JoinEpoch {
		if err := validateJoinHeartbeat(r); err != nil {
			return err
		}
	}
	return validateSubscription(r)
}

// validateJoinHeartbeat checks the fields required in a member's first heartbeat.
func validateJoinHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	switch {
	case r.RebalanceTimeoutMillis == -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case r.Topics == nil || len(r.Topics) > 0:
		return protocol.Errorf(kerr.InvalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return protocol.Errorf(kerr.InvalidRequest,
			"Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	}
	return nil
}

func validateSubscription(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	if len(r.SubscribedTopicNames) > member.MaxSubscribedTopics {
		return protocol.Errorf(kerr.InvalidRequest,
			"A member can subscribe to at most %d topics by name; use a regular expression for more.",
			member.MaxSubscribedTopics)
	}
	for _, t := range r.SubscribedTopicNames {
		if len(t) > member.MaxTopicBytes {
			return protocol.Errorf(kerr.InvalidRequest, "Subscribed topic name is too long: %d bytes.", len(t))
		}
	}

	if r.SubscribedTopicRegex == nil || *r.SubscribedTopicRegex == "" {
		return nil
	}

	// Compile on receipt, so that an invalid or oversized expression never reaches the group state.
	if _, err := CompileAnchoredRegex(*r.SubscribedTopicRegex); err != nil {
		return protocol.Errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex %q is not valid: %v",
			*r.SubscribedTopicRegex, err)
	}
	return nil
}

// startAnchor wraps `\A` in a capture group to disable package regexp's one-pass optimization. That
// optimization stores every character range per instruction, which takes megabytes for `a\pL{480}`.
const startAnchor = `(\A)`

// CompileAnchoredRegex compiles a client's regular expression to match entire names. It limits the
// expression's size because it is run against many names. As in Kafka, the syntax is RE2.
func CompileAnchoredRegex(regex string) (*regexp.Regexp, error) {
	if len(regex) > maxRegexBytes {
		return nil, &syntax.Error{Code: syntax.ErrLarge, Expr: "longer than 1024 bytes"}
	}
	if _, err := syntax.Parse(regex, syntax.Perl); err != nil {
		return nil, err // validate first: an unbalanced parenthesis could close the wrapper
	}

	anchored := startAnchor + `(?:` + regex + `)\z`
	parsed, err := syntax.Parse(anchored, syntax.Perl)
	if err != nil {
		return nil, err
	}

	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, err
	}
	if len(program.Inst) > maxRegexInstructions {
		return nil, &syntax.Error{Code: syntax.ErrLarge, Expr: regex}
	}
	return regexp.Compile(anchored)
}

func senderOf(r *kmsg.ConsumerGroupHeartbeatRequest) member.Identity {
	return member.Identity{Group: r.Group, ID: r.MemberID, Instance: r.InstanceID, Rack: r.RackID, Epoch: r.MemberEpoch}
}
