package registry

import (
	"math"
	"strings"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// Identified returns the version with an identifier under the first of the subjects that has one,
// or nil. It may be soft-deleted. A subject can be an alias, or a prefix within one context
// followed by "*".
func (s *State) Identified(id recordcodec.Identifier, subjects []string) *Version {
	for _, subject := range subjects {
		subject, isPrefix := strings.CutSuffix(subject, "*")
		subject = Qualify("", subject)
		if !isPrefix {
			subject = s.ResolveAlias(subject)
		}

		if v := s.identifiedIn(id, subject, isPrefix); v != nil {
			return v
		}
	}
	return nil
}

func (s *State) identifiedIn(id recordcodec.Identifier, subject string, isPrefix bool) *Version {
	context := ContextOf(subject)
	withID := func(id int32) *Version {
		pivot := &Version{context: context, ID: id, Subject: subject}
		return First(ascend(s.byID, pivot, func(v *Version) bool {
			inSubject := v.Subject == subject || (isPrefix && strings.HasPrefix(v.Subject, subject))
			return v.context == context && v.ID == id && inSubject
		}))
	}
	if !id.IsGUID() {
		return withID(id.Number())
	}

	// An import can give one GUID several IDs.
	pivot := &Version{GUID: id.GUID(), context: context}
	hasGUID := func(v *Version) bool { return v.GUID == pivot.GUID && v.context == context }
	for {
		next := First(ascend(s.byGUID, pivot, hasGUID))
		if next == nil {
			return nil
		}
		if v := withID(next.ID); v != nil || next.ID == math.MaxInt32 {
			return v
		}
		pivot.ID = next.ID + 1
	}
}
