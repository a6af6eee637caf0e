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
func (c *Service) Seeks(now int64, r *kmsg.ConsumerGroupHeartbeatRequest, ctx member.RequestContext) string {
	g, regex := c.lookupGroup(r.Group), r.SubscribedTopicRegex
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
	case regex == nil, ctx.RegexResult != nil && ctx.RegexResult.Regex == *regex, g != nil && !g.outdated(now, *regex, ctx), c.validateHeartbeat(r) != nil:
		return ""
	}
	return *regex
}

// outdated reports whether an expression may match other topics than those that are known.
func (g *group) outdated(now int64, regex string, ctx member.RequestContext) bool {
	l := g.regexCache[regex]
	if l == nil || g.regexes[regex] == nil || l.stuck && g.Writable() {
		return true
	}
	others := l.rights.All != ctx.ACLVersion.All && l.rights.Own != ctx.ACLVersion.Own
	return others || l.version != ctx.Version || now-l.at >= lookAgainMS
}

// find looks for the topics that match a member's regular expression, if they can be others than
// before; nil if they are the same.
func (g *group) find(now int64, regex *string, ctx member.RequestContext) (*member.ResolvedRegex, *kerr.Error) {
	if regex == nil {
		return nil, nil
	}
	if !g.outdated(now, *regex, ctx) {
		if g.regexCache[*regex].stuck {
			return nil, kerr.CoordinatorNotAvailable
		}
		return nil, nil
	}
	found, err := matching(*regex, ctx)
	if err != nil {
		return nil, err
	}
	before := g.regexes[*regex]
	if before != nil && g.regexCache[*regex].after(found) {
		return nil, nil // the next heartbeat has topics looked for again
	}
	g.regexCache[*regex] = &look{version: found.Version, rights: found.ACLVersion, at: now}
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
func matching(regex string, ctx member.RequestContext) (*member.RegexResult, *kerr.Error) {
	pattern, err := CompileAnchoredRegex(regex)
	if err != nil {
		return nil, kerr.InvalidRegularExpression
	}
	if ctx.RegexResult != nil && ctx.RegexResult.Regex == regex {
		return ctx.RegexResult, nil
	}
	found := &member.RegexResult{Regex: regex, Version: ctx.Version, ACLVersion: ctx.ACLVersion}
	for _, name := range ctx.AuthorizedTopics() {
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
	switch known := g.regexes[*regex]; {
	case known == nil || g.Writable() && !slices.Equal(known.Topics, found.Topics):
		delete(g.regexCache, *regex)
	case !g.Writable():
		g.regexCache[*regex].stuck = true
	}
}
