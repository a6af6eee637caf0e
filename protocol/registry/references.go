package registry

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
)

// Targets returns the versions that a reference in a schema submitted to subject can select. Latest
// can have two, because only some requests accept a soft-deleted target.
func (s *State) Targets(subject string, r Reference) (targets []*Version) {
	for _, f := range []Filter{Live, All} {
		if v, err := s.Version(r.target(ContextOf(subject)).Subject, r.Version, f); err == nil {
			targets = append(targets, v)
		}
	}
	return slices.Compact(targets)
}

// WithReferences yields roots and their transitive references once each, in breadth-first order. It
// skips missing versions.
func (s *State) WithReferences(roots ...*Version) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		seen := map[*Version]bool{}
		for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
			v := queue[0]
			if v == nil || seen[v] {
				continue
			}

			seen[v] = true
			if !yield(v) {
				return
			}
			for _, r := range v.References {
				queue = append(queue, s.versionAt(r.target(v.context)))
			}
		}
	}
}

// ReferenceDigest identifies the versions that the references of a submitted schema can reach.
func (s *State) ReferenceDigest(subject string, references []Reference) []byte {
	var targets []*Version
	for _, r := range references {
		targets = append(targets, s.Targets(subject, r)...)
	}

	h := sha256.New()
	for v := range s.WithReferences(targets...) {
		fmt.Fprintf(h, "%q %d %d %s\n", v.Subject, v.Number, v.ID, v.GUID)
	}
	return h.Sum(nil)
}

// checkReferenceDigest fails if the references reach other versions than at the authorization.
// The check is needed because Latest can advance, and a subject can be recreated, before the leader
// decides (ADR 34).
func (d *decision) checkReferenceDigest() error {
	if d.ReferenceDigest == nil ||
		slices.Equal(d.ReferenceDigest, d.state.ReferenceDigest(d.Subject, d.Schema.References)) {
		return nil
	}
	return Errorf(StoreError, "A referenced subject changed during the registration; retry the request")
}

// nextVersion returns the number of the subject's next version. It skips the numbers that dangling
// references name, because the readers of those schemas would gain access to an unrelated version.
func (s *State) nextVersion(subject string) int32 {
	next := &Version{Subject: subject, Number: s.highestVersion(subject) + 1}
	for First(s.Referrers(next, All)) != nil {
		next.Number++
	}
	return next.Number
}
