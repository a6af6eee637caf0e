package telemetry

var poolFamilies = []metricFamily{
	{"troupe.pool.usage", gauge, "{fraction}", []string{"pool", "largest_user"},
		"Used fraction of a shared resource pool's capacity. " +
			"The largest user is set only while the pool is nearly full.",
		func(r *scrapeData, p *pointSet) {
			for _, s := range r.Pools {
				p.addValue(s.Ratio, s.Pool, s.LargestUser)
			}
		}},
}
