package apifuzz

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// mutation sets one field to an extreme value.
type mutation struct {
	field field
	value extreme
}

// Case is a valid request with zero or more mutations.
type Case struct {
	shape     requestShape
	mutations []mutation
}

// String describes the request in enough detail to reproduce it.
func (c Case) String() string {
	var b strings.Builder
	b.WriteString(c.shape.String())
	for _, m := range c.mutations {
		fmt.Fprintf(&b, ", %s = %s", strings.TrimPrefix(m.field.path, "."), m.value.name)
	}
	return b.String()
}

// buildRequest mutates a valid request. Mutations apply in reverse order, so an array element is
// set before it is repeated.
func (c Case) buildRequest(h *validreq.Client) (kmsg.Request, error) {
	r, err := h.BuildRequest(c.shape.key, c.shape.version, c.shape.variant)
	if err != nil {
		return nil, err
	}

	for _, m := range slices.Backward(c.mutations) {
		m.value.apply(m.field.resolve(h, r), h)
	}
	return r, nil
}

// SingleFieldCases returns one case per field and extreme value, in API order, for the request
// shapes whose name starts with prefix.
func SingleFieldCases(prefix string) (all []Case) {
	for _, s := range requestShapes() {
		if !strings.HasPrefix(s.String(), prefix) {
			continue
		}

		for _, f := range s.fields {
			for _, e := range f.extremes() {
				all = append(all, Case{shape: s, mutations: []mutation{{field: f, value: e}}})
			}
		}
	}
	return all
}

// MemoryAmplificationCases pairs each long string with each large array of distinct elements. A node that
// copies the string per element expands a small request to hundreds of megabytes. Random sampling
// would rarely select these pairs.
func MemoryAmplificationCases(singleFieldCases []Case) (all []Case) {
	many := slices.DeleteFunc(slices.Clone(singleFieldCases), func(c Case) bool {
		return c.mutations[0].value.name != manyDistinct
	})

	for _, long := range singleFieldCases {
		text := long.mutations[0]
		if text.value.name != longName && text.value.name != maxLengthString {
			continue
		}

		for _, c := range many {
			array := c.mutations[0]
			textIsInArray := strings.HasPrefix(text.field.path, array.field.path+"[")
			if c.hasSameShape(long) && !textIsInArray {
				all = append(all, Case{shape: c.shape, mutations: []mutation{array, text}})
			}
		}
	}
	return all
}

// RandomPairCase combines two random cases for different fields of the same shape. An array's
// mutation precedes mutations of its elements.
func RandomPairCase(random *rand.Rand, singleFieldCases []Case) Case {
	for {
		// SingleFieldCases lists the cases of a shape consecutively, so the candidates surround
		// case i.
		i := random.IntN(len(singleFieldCases))
		from, to := i, i+1
		for from > 0 && singleFieldCases[from-1].hasSameShape(singleFieldCases[i]) {
			from--
		}
		for to < len(singleFieldCases) && singleFieldCases[to].hasSameShape(singleFieldCases[i]) {
			to++
		}

		a := singleFieldCases[i].mutations[0]
		b := singleFieldCases[from+random.IntN(to-from)].mutations[0]
		if len(b.field.path) < len(a.field.path) {
			a, b = b, a
		}

		if a.field.path != b.field.path {
			return Case{shape: singleFieldCases[i].shape, mutations: []mutation{a, b}}
		}
	}
}

// hasSameShape reports whether c and d share an API key, version and variant.
func (c Case) hasSameShape(d Case) bool {
	return c.shape.key == d.shape.key && c.shape.version == d.shape.version &&
		c.shape.variant.Name == d.shape.variant.Name
}
