package apifuzz

import (
	"math/rand/v2"
	"slices"
	"sync"
)

// draw returns what is to be sent, one after the other, for all clients: singles in a random order,
// and between them pairs, honest requests, heavy ones and products. When all singles were sent,
// pairs.
func draw(p Plan) func() (Case, bool) {
	random := rand.New(rand.NewPCG(p.Seed, 1))
	all := Singles(p.Only)
	products := Products(all)
	p.Say("seed %d: %d single extremes, %d products", p.Seed, len(all), len(products))
	quick := slices.DeleteFunc(slices.Clone(all), Case.heavy)
	light := slices.Clone(quick)
	heavy := slices.DeleteFunc(slices.Clone(all), func(c Case) bool { return !c.heavy() })
	shuffle(random, light)
	shuffle(random, heavy)
	shuffle(random, products)
	var mu sync.Mutex
	drawn := 0
	return func() (Case, bool) {
		mu.Lock()
		defer mu.Unlock()
		if p.Cases > 0 && drawn == p.Cases {
			return Case{}, false
		}
		drawn++
		switch {
		case drawn%10 == 0:
			return Case{shape: all[random.IntN(len(all))].shape}, true
		case drawn%40 == 1 && len(heavy) > 0:
			return next(&heavy), true
		case drawn%20 == 11 && len(products) > 0:
			return next(&products), true
		case drawn%40 == 21:
			return Pair(random, all), true
		case drawn%4 == 0 || len(light) == 0:
			return Pair(random, quick), true
		}
		return next(&light), true
	}
}

func shuffle(random *rand.Rand, all []Case) {
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
}

// next takes the first of those that are left.
func next(left *[]Case) Case {
	c := (*left)[0]
	*left = (*left)[1:]
	return c
}

// heavy reports whether a case has a heavy extreme.
func (c Case) heavy() bool {
	return slices.ContainsFunc(c.settings, func(s setting) bool { return s.to.heavy() })
}
