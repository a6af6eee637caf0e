package consumer

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// Config bounds consumer groups, by Kafka's settings.
type Config struct {
	// SessionTimeoutMS returns a group's session timeout. It is for members that are not heard of
	// after a coordinator took over.
	SessionTimeoutMS func(group string) int64
	MaxSize          int
	// Assignors are those that members may ask for, by their names in package assignor; the first is
	// for who does not. At least one.
	Assignors []string
	// Separate keeps members of the classic protocol out of groups that have members of the consumer
	// protocol, and the other way round.
	Separate bool
	// NoUpgrades keeps a classic group with members one.
	NoUpgrades bool
	// Downgrades has a group become classic that has members of the classic protocol only.
	Downgrades bool
	// AssignmentInterval is the least time between two assignments: members that come or go together
	// make one.
	AssignmentInterval member.Interval
}

// What a member of a consumer group may choose beside what those of all kinds may.
const (
	maxRegexBytes = 1024
	maxOwned      = 1_000_000 // partitions that a member says it has, some perhaps many times
	// of a regular expression as it is run: every topic is held against it
	maxRegexSteps = 500
)

// refused tells why a heartbeat cannot be one, nil if it can.
func (c *Groups) refused(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	sender := member.Identity{Group: r.Group, ID: r.MemberID, Instance: r.InstanceID, Rack: r.RackID, Epoch: r.MemberEpoch}
	sender.AllowEmptyID = r.Version < 1 && r.MemberEpoch == member.JoinEpoch
	if err := sender.Validate(); err != nil {
		return err
	}
	switch {
	case r.RebalanceTimeoutMillis < -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs can't be negative.")
	case owned(r.Topics).count() > maxOwned:
		return protocol.Errorf(kerr.InvalidRequest, "TopicPartitions can't be more than 1000000.")
	case r.ServerAssignor != nil && !slices.Contains(c.config.Assignors, *r.ServerAssignor):
		return protocol.Errorf(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *r.ServerAssignor,
			strings.Join(c.config.Assignors, ", "))
	}
	if r.MemberEpoch == member.JoinEpoch {
		if err := refusedFirst(r); err != nil {
			return err
		}
	}
	return refusedSubscription(r)
}

// refusedFirst tells what a member has to say when it joins.
func refusedFirst(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	switch {
	case r.RebalanceTimeoutMillis == -1:
		return protocol.Errorf(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case r.Topics == nil || len(r.Topics) > 0:
		return protocol.Errorf(kerr.InvalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return protocol.Errorf(kerr.InvalidRequest, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	}
	return nil
}

func refusedSubscription(r *kmsg.ConsumerGroupHeartbeatRequest) *protocol.Error {
	if len(r.SubscribedTopicNames) > member.MaxSubscribedTopics {
		return protocol.Errorf(kerr.InvalidRequest, "A member names at most %d topics; a regular expression finds any number.", member.MaxSubscribedTopics)
	}
	for _, t := range r.SubscribedTopicNames {
		if len(t) > member.MaxTopicBytes {
			return protocol.Errorf(kerr.InvalidRequest, "No topic has a name of %d bytes.", len(t))
		}
	}
	if r.SubscribedTopicRegex == nil || *r.SubscribedTopicRegex == "" {
		return nil
	}
	if _, err := WholeNames(*r.SubscribedTopicRegex); err != nil {
		return protocol.Errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex %q is not valid: %v", *r.SubscribedTopicRegex, err)
	}
	return nil
}

// begins is `\A` in a group. Package regexp makes a table of what comes next for each step of some
// expressions that begin with the text, with every range of characters in it: megabytes for the few
// bytes of `a\pL{480}`. It does not see that one that begins with a group does.
const begins = `(\A)`

// WholeNames makes of a client's regular expression what whole names match, within bounds: many are
// held against it. The syntax is RE2's, as in Kafka.
func WholeNames(regex string) (*regexp.Regexp, error) {
	if len(regex) > maxRegexBytes {
		return nil, &syntax.Error{Code: syntax.ErrLarge, Expr: "of more than 1024 bytes"}
	}
	if _, err := syntax.Parse(regex, syntax.Perl); err != nil {
		return nil, err // before it is put in a group, which it might end
	}
	whole := begins + `(?:` + regex + `)\z`
	parsed, err := syntax.Parse(whole, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, err
	}
	if len(program.Inst) > maxRegexSteps {
		return nil, &syntax.Error{Code: syntax.ErrLarge, Expr: regex}
	}
	return regexp.Compile(whole)
}
