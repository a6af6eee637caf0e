package apifuzz

import (
	"math/rand/v2"
	"slices"
	"sync"
)

// newCaseGenerator returns a generator that is safe for concurrent use. It yields shuffled
// single-field cases interleaved with pairs and valid, expensive and amplification cases. Pairs
// replace the single-field cases once those are exhausted.
func newCaseGenerator(p Plan) func() (Case, bool) {
	random := rand.New(rand.NewPCG(p.Seed, 1))
	all := SingleFieldCases(p.APIPrefix)
	amplifying := MemoryAmplificationCases(all)
	p.Logf("seed %d: %d single-field cases, %d amplification cases", p.Seed, len(all), len(amplifying))

	// light is a copy of quick that can be shuffled. RandomPairCase needs the original order.
	quick := slices.DeleteFunc(slices.Clone(all), Case.isExpensive)
	light := slices.Clone(quick)
	heavy := slices.DeleteFunc(slices.Clone(all), func(c Case) bool { return !c.isExpensive() })

	shuffle(random, light)
	shuffle(random, heavy)
	shuffle(random, amplifying)

	var mu sync.Mutex
	generated := 0
	return func() (Case, bool) {
		mu.Lock()
		defer mu.Unlock()

		if p.Cases > 0 && generated == p.Cases {
			return Case{}, false
		}

		generated++
		switch {
		case generated%10 == 0:
			return Case{shape: all[random.IntN(len(all))].shape}, true
		case generated%40 == 1 && len(heavy) > 0:
			return popCase(&heavy), true
		case generated%20 == 11 && len(amplifying) > 0:
			return popCase(&amplifying), true
		case generated%40 == 21:
			return RandomPairCase(random, all), true
		case generated%4 == 0 || len(light) == 0:
			return RandomPairCase(random, quick), true
		}
		return popCase(&light), true
	}
}

func shuffle(random *rand.Rand, all []Case) {
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
}

// popCase removes and returns the first case.
func popCase(remaining *[]Case) Case {
	c := (*remaining)[0]
	*remaining = (*remaining)[1:]
	return c
}

// isExpensive reports whether any mutation creates a very large request.
func (c Case) isExpensive() bool {
	return slices.ContainsFunc(c.mutations, func(s mutation) bool { return s.value.isExpensive() })
}
