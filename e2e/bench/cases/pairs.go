package cases

import (
	"fmt"
	"math"
	"slices"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// pair is the p99 of others, in ms, in two runs one after the other.
type pair struct {
	alone, beside float64
	stolen        float64 // share of the processors' time that the host took during both, 0 to 1
	idle          float64 // share of it that was left over in the run without the disturbance
}

// pairs are those of one disturbance, at least one.
type pairs []pair

// littleStolen is the share below which a pair counts as quiet. What the host takes makes both of
// its runs longer, and hides what the disturbance does.
const littleStolen = 0.02

func (all pairs) quiet() pairs {
	return slices.DeleteFunc(slices.Clone(all), func(p pair) bool { return p.stolen >= littleStolen })
}

// idle is the median of what the others left over of the processors: where that is little, whatever
// else the machine does holds them up.
func (all pairs) idle() float64 { return measure.Median(all, func(p pair) float64 { return p.idle }) }

func (p pair) ratio() float64 { return p.beside / p.alone }

// ratios are those of all pairs, in order of size.
func (all pairs) ratios() []float64 {
	values := make([]float64, len(all))
	for i, p := range all {
		values[i] = p.ratio()
	}
	slices.Sort(values)
	return values
}

// aroundMedian returns between which of some values the median of all that could be drawn lies, in
// nine cases of ten or more (the sign test's interval); of fewer than five values, all of them.
func aroundMedian(sorted []float64) (least, most float64) {
	n := float64(len(sorted))
	outside := max(int((n-1.645*math.Sqrt(n)-1)/2), 0) // on each side
	return sorted[outside], sorted[len(sorted)-1-outside]
}

// String tells the ratio of the medians and the median of the ratios, with how sure that is.
func (all pairs) String() string {
	was, is := measure.Median(all, func(p pair) float64 { return p.alone }), measure.Median(all, func(p pair) float64 { return p.beside })
	least, most := aroundMedian(all.ratios())
	return fmt.Sprintf("p99 of others %.2f ms, without %.2f ms: %.2f×; the median of %d pairs %.2f×, likely %.2f to %.2f", is, was, is/was, len(all), measure.Median(all, pair.ratio), least, most)
}
