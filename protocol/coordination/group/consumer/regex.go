package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// regexCacheEntry records when a regular expression was last resolved. The compiled form is not
// cached: it can be a thousand times larger than the text and is rarely needed.
type regexCacheEntry struct {
	version      uint64 // metadata version of the last resolution
	aclVersion   member.ACLVersion
	resolvedAt   int64
	writeBlocked bool // the matches changed but could not be written
}

// regexRefreshIntervalMS is the maximum age of regex matches, as in Kafka. It applies even without
// metadata changes, because another member may be authorized for more topics.
const regexRefreshIntervalMS = 10 * 60 * 1000

// RegexToResolve returns the regular expression to resolve before handling r, or "" if no
// resolution is needed or r will be rejected. Matching thousands of topics could block the
// coordinator for a second, so the caller does it elsewhere and sets RequestContext.RegexResult.
func (s *Service) RegexToResolve(now int64, r *kmsg.ConsumerGroupHeartbeatRequest, ctx member.RequestContext) string {
	g := s.lookupGroup(r.Group)
	regex := r.SubscribedTopicRegex
	if r.MemberEpoch < 0 || (g == nil && r.MemberEpoch != member.JoinEpoch) {
		return ""
	}

	if g != nil {
		m, _, err := g.getOrCreateMember(r)
		if err != nil {
			return ""
		}
		if regex == nil {
			regex = m.Regex
		}
	}

	switch {
	case regex == nil:
		return ""
	case ctx.RegexResult != nil && ctx.RegexResult.Regex == *regex: // already resolved by the caller
		return ""
	case g != nil && !g.isRegexStale(now, *regex, ctx):
		return ""
	case s.validateHeartbeat(r) != nil:
		return ""
	}
	return *regex
}

// isRegexStale reports whether the stored matches of regex may be outdated.
func (g *group) isRegexStale(now int64, regex string, ctx member.RequestContext) bool {
	cached := g.regexCache[regex]
	if cached == nil || g.regexes[regex] == nil || (cached.writeBlocked && g.Writable()) {
		return true
	}

	// Resolution is expensive and automation can change ACLs often, so changes for other principals
	// do not count. Own alone would differ without any change, because members with different
	// principals share this entry.
	aclsChanged := cached.aclVersion.All != ctx.ACLVersion.All && cached.aclVersion.Own != ctx.ACLVersion.Own
	return aclsChanged || cached.version != ctx.Version || now-cached.resolvedAt >= regexRefreshIntervalMS
}

// refreshRegex resolves regex if it is stale. It returns the new matches, or nil if they are
// unchanged.
func (g *group) refreshRegex(now int64, regex *string, ctx member.RequestContext) (*member.ResolvedRegex, *kerr.Error) {
	if regex == nil {
		return nil, nil
	}
	if !g.isRegexStale(now, *regex, ctx) {
		if g.regexCache[*regex].writeBlocked {
			return nil, kerr.CoordinatorNotAvailable
		}
		return nil, nil
	}

	found, err := matchTopics(*regex, ctx)
	if err != nil {
		return nil, err
	}

	before := g.regexes[*regex]
	if before != nil && g.regexCache[*regex].isNewerThan(found) {
		return nil, nil // the next heartbeat resolves it again
	}

	g.regexCache[*regex] = &regexCacheEntry{version: found.Version, aclVersion: found.ACLVersion, resolvedAt: now}
	if before != nil && slices.Equal(before.Topics, found.Topics) {
		return nil, nil
	}
	return &member.ResolvedRegex{Version: int64(found.Version), Timestamp: now, Topics: found.Topics}, nil
}

// isNewerThan reports whether e used newer metadata or ACLs than found, which happens when
// concurrent resolutions finish out of order.
func (e *regexCacheEntry) isNewerThan(found *member.RegexResult) bool {
	return e != nil && (found.Version < e.version || found.ACLVersion.All < e.aclVersion.All)
}

// matchTopics returns the authorized topics that match regex, using the precomputed result if
// available.
func matchTopics(regex string, ctx member.RequestContext) (*member.RegexResult, *kerr.Error) {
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

// invalidateUnwrittenRegex forces another resolution if found was not persisted: immediately, or
// once the log is writable.
func (g *group) invalidateUnwrittenRegex(regex *string, found *member.ResolvedRegex) {
	if found == nil {
		return
	}
	switch known := g.regexes[*regex]; {
	case known == nil || (g.Writable() && !slices.Equal(known.Topics, found.Topics)):
		delete(g.regexCache, *regex)
	case !g.Writable():
		g.regexCache[*regex].writeBlocked = true
	}
}
