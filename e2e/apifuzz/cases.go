package apifuzz

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// setting is one field at one of its extremes.
type setting struct {
	field field
	to    extreme
}

// Case is a hostile request.
type Case struct {
	shape    shape
	settings []setting
}

// String says what is sent, so that a person can send it again.
func (c Case) String() string {
	var b strings.Builder
	b.WriteString(c.shape.String())
	for _, s := range c.settings {
		fmt.Fprintf(&b, ", %s = %s", strings.TrimPrefix(s.field.path, "."), s.to.name)
	}
	return b.String()
}

// request makes it of one that the node would carry out. The last settings are made first, so that
// an element is set before it is repeated.
func (c Case) request(h *validreq.Client) (kmsg.Request, error) {
	r, err := h.Request(c.shape.key, c.shape.version, c.shape.way)
	if err != nil {
		return nil, err
	}
	for _, s := range slices.Backward(c.settings) {
		s.to.to(s.field.in(h, r), h)
	}
	return r, nil
}

// Singles are all fields of all requests at all their extremes, alone, in the order of the APIs;
// only says which APIs, all of them if it is empty.
func Singles(only string) (all []Case) {
	for _, s := range shapes() {
		if !strings.HasPrefix(s.String(), only) {
			continue
		}
		for _, f := range s.fields {
			for _, e := range f.extremes() {
				all = append(all, Case{s, []setting{{f, e}}})
			}
		}
	}
	return all
}

// Products are the pairs that multiply: a long text beside an array of many different elements. A
// node that repeats the text for each of them makes hundreds of megabytes of a small request. Among
// all pairs they are too few to be drawn.
func Products(singles []Case) (all []Case) {
	many := slices.DeleteFunc(slices.Clone(singles), func(c Case) bool { return c.settings[0].to.name != manyOthers })
	for _, long := range singles {
		text := long.settings[0]
		if text.to.name != longName && text.to.name != longestString {
			continue
		}
		for _, c := range many {
			if array := c.settings[0]; c.like(long) && !strings.HasPrefix(text.field.path, array.field.path+"[") {
				all = append(all, Case{c.shape, []setting{array, text}})
			}
		}
	}
	return all
}

// Pair is two fields of one request at extremes, drawn at random: of singles, one and another of
// the same shape. An array comes before what is in it.
func Pair(random *rand.Rand, singles []Case) Case {
	for {
		i := random.IntN(len(singles))
		from, to := i, i+1
		for from > 0 && singles[from-1].like(singles[i]) {
			from--
		}
		for to < len(singles) && singles[to].like(singles[i]) {
			to++
		}
		a, b := singles[i].settings[0], singles[from+random.IntN(to-from)].settings[0]
		if len(b.field.path) < len(a.field.path) {
			a, b = b, a
		}
		if a.field.path != b.field.path {
			return Case{singles[i].shape, []setting{a, b}}
		}
	}
}

// like reports whether a case is of the same shape.
func (c Case) like(d Case) bool {
	return c.shape.key == d.shape.key && c.shape.version == d.shape.version && c.shape.way.Name == d.shape.way.Name
}
