package telemetry

import "strconv"

var registryFamilies = []metricFamily{
	{"troupe.registry.requests", counter, "{request}", []string{"route", "status"},
		"Total number of schema registry requests, by endpoint and HTTP status. The route is other for unknown " +
			"endpoints and for requests that were rejected before routing.",
		func(r *scrapeData, p *pointSet) {
			for request, n := range r.Registry.Requests {
				p.addValue(float64(n), request.Route, strconv.Itoa(request.Status))
			}
		}},
	{"troupe.registry.versions", gauge, "{version}", nil,
		"Number of schema versions in this node's copy of the registry, including soft-deleted versions.",
		func(r *scrapeData, p *pointSet) {
			if r.Registry.Enabled {
				p.addValue(float64(r.Registry.Versions))
			}
		}},
	{"troupe.schema.validation.records", counter, "{record}", []string{"result"},
		"Total number of records sent to topics with schema validation: valid, invalid or unchecked. Records are " +
			"unchecked if the registry is unavailable, after a timeout, and after 100 violations in a rejected batch.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Registry.Valid), "valid")
			p.addValue(float64(r.Registry.Invalid), "invalid")
			p.addValue(float64(r.Registry.Unchecked), "unchecked")
		}},
	{"troupe.schema.violations", counter, "{record}", []string{"topic", "user", "client_id", "action"},
		"Total number of records that failed schema validation. The action is reject or report. " +
			"Beyond 200 active series, clients are counted as (others).",
		func(r *scrapeData, p *pointSet) {
			for v, n := range r.Registry.Violations {
				p.addValue(float64(n), v.Topic, v.User, v.ClientID, v.Action)
			}
		}},
}
