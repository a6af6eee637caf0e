package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// look is when topics were looked for with a regular expression. What that is compiled to is not
// kept: it may be a thousand times as large, and is used once in many heartbeats.
type look struct {
	version uint64 // of the topics that were looked through last
	rights  member.ACLVersion
	at      int64
	stuck   bool // others were found, of which the log took no note
}

// lookAgainMS is how old the matches of an expression become, whatever the metadata says: another
// of its members may know of more (Kafka's is as long).
const lookAgainMS = 10 * 60 * 1000

// Seeks returns the regular expression that topics are to be looked for with before a heartbeat
// is taken, "" if there is none, or if the heartbeat is refused anyway. To hold thousands of names
// against a client's expression may take a second, in which a coordinator answers nobody: so it
// is done elsewhere, and Surroundings.Found brings what came of it.
func (c *Groups) Seeks(now int64, r *kmsg.ConsumerGroupHeartbeatRequest, around member.RequestContext) string {
	g, regex := c.group(r.Group), r.SubscribedTopicRegex
	if r.MemberEpoch < 0 || g == nil && r.MemberEpoch != member.JoinEpoch {
		return ""
	}
	if g != nil {
		m, _, err := g.welcome(r)
		if err != nil {
			return ""
		}
		if regex == nil {
			regex = m.Regex
		}
	}
	switch {
	case regex == nil, around.RegexResult != nil && around.RegexResult.Regex == *regex, g != nil && !g.outdated(now, *regex, around), c.refused(r) != nil:
		return ""
	}
	return *regex
}

// outdated reports whether an expression may match other topics than those that are known.
func (g *group) outdated(now int64, regex string, around member.RequestContext) bool {
	l := g.looks[regex]
	if l == nil || g.matches[regex] == nil || l.stuck && g.Writable() {
		return true
	}
	others := l.rights.All != around.ACLVersion.All && l.rights.Own != around.ACLVersion.Own
	return others || l.version != around.Version || now-l.at >= lookAgainMS
}

// find looks for the topics that match a member's regular expression, if they can be others than
// before; nil if they are the same.
func (g *group) find(now int64, regex *string, around member.RequestContext) (*member.ResolvedRegex, *kerr.Error) {
	if regex == nil {
		return nil, nil
	}
	if !g.outdated(now, *regex, around) {
		if g.looks[*regex].stuck {
			return nil, kerr.CoordinatorNotAvailable
		}
		return nil, nil
	}
	found, err := matching(*regex, around)
	if err != nil {
		return nil, err
	}
	before := g.matches[*regex]
	if before != nil && g.looks[*regex].after(found) {
		return nil, nil // the next heartbeat has topics looked for again
	}
	g.looks[*regex] = &look{version: found.Version, rights: found.ACLVersion, at: now}
	if before != nil && slices.Equal(before.Topics, found.Topics) {
		return nil, nil
	}
	return &member.ResolvedRegex{Version: int64(found.Version), Timestamp: now, Topics: found.Topics}, nil
}

// after reports whether something was found before what is known: another member's heartbeat, for
// which topics were looked for later, came first.
func (l *look) after(found *member.RegexResult) bool {
	return l != nil && (found.Version < l.version || found.ACLVersion.All < l.rights.All)
}

// matching returns the topics that an expression matches.
func matching(regex string, around member.RequestContext) (*member.RegexResult, *kerr.Error) {
	pattern, err := WholeNames(regex)
	if err != nil {
		return nil, kerr.InvalidRegularExpression
	}
	if around.RegexResult != nil && around.RegexResult.Regex == regex {
		return around.RegexResult, nil
	}
	found := &member.RegexResult{Regex: regex, Version: around.Version, ACLVersion: around.ACLVersion}
	for _, name := range around.AuthorizedTopics() {
		if pattern.MatchString(name) {
			found.Topics = append(found.Topics, name)
		}
	}
	return found, nil
}

// unlook has topics looked for again if those that were found were refused with what a member
// said: at once, or when the log takes writes.
func (g *group) unlook(regex *string, found *member.ResolvedRegex) {
	if found == nil {
		return
	}
	switch known := g.matches[*regex]; {
	case known == nil || g.Writable() && !slices.Equal(known.Topics, found.Topics):
		delete(g.looks, *regex)
	case !g.Writable():
		g.looks[*regex].stuck = true
	}
}
