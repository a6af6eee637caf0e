package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// MaxPrincipals is the number of principals that have their own metric series on a node.
const MaxPrincipals = 50

// PrincipalTotal is the traffic of a principal since it received its series, or that of Others.
type PrincipalTotal struct {
	Principal string
	Counts[int64]
}

// Principals returns the totals of Others and of at most MaxPrincipals principals, sorted by name.
// A total never decreases, so it can be exported as a counter.
func (t *Table) Principals() (all []PrincipalTotal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.collectLocked()

	for _, name := range slices.Sorted(maps.Keys(t.principals)) {
		all = append(all, PrincipalTotal{Principal: name, Counts: *t.principals[name]})
	}
	return all
}

// principalSeries holds the exported totals by principal. It always contains Others.
type principalSeries map[string]*Counts[int64]

func newPrincipalSeries() principalSeries { return principalSeries{Others: {}} }

func (s principalSeries) add(principal string, delta Counts[int64]) {
	if s[principal] == nil && len(s) <= MaxPrincipals {
		s[principal] = &Counts[int64]{}
	}
	cmp.Or(s[principal], s[Others]).add(delta)
}

// retainHeaviest gives the series of light principals to principals with more than twice their
// recent weight. The margin prevents similar principals from creating new series at every tick.
func (s principalSeries) retainHeaviest(weights map[string]float64) {
	byWeight := func(a, b string) int { return cmp.Or(cmp.Compare(weights[a], weights[b]), strings.Compare(a, b)) }
	lightest := slices.DeleteFunc(slices.SortedFunc(maps.Keys(s), byWeight), func(p string) bool { return p == Others })

	for _, principal := range slices.Backward(slices.SortedFunc(maps.Keys(weights), byWeight)) {
		if s[principal] != nil {
			continue
		}
		if len(lightest) == 0 || weights[principal] <= 2*weights[lightest[0]] {
			return
		}

		delete(s, lightest[0])
		lightest = lightest[1:]
		s[principal] = &Counts[int64]{}
	}
}
