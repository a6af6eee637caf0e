package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// addons are workloads that can be added to any scenario, as in "basic+transactions".
var addons = []Scenario{
	{
		Name: "transactions", transactional: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		workloads: []workload{
			{"txn-a", clients.RunTransactions}, {"txn-b", clients.RunTransactions},
			{"committed", clients.RunReadCommittedConsumer},
		},
	},
	{
		Name: "consumers", needsOffsets: true, settings: clients.FeedSettings,
		topics: []clients.TopicPlan{clients.FeedPlan},
		workloads: []workload{
			{"feeder", clients.RunFeedProducer}, {"subscriber-a", clients.RunSubscriber},
			{"subscriber-b", clients.RunSubscriber}, {"static", clients.RunStaticSubscriber},
		},
	},
	{
		Name: "shares", settings: clients.JobsSettings, topics: clients.JobsPlans,
		workloads: []workload{
			{"jobs", clients.RunJobProducer}, {"sharer-a", clients.RunShareConsumer},
			{"sharer-b", clients.RunShareConsumer},
		},
	},
	{
		Name: "streams", settings: clients.StreamsSettings, topics: []clients.TopicPlan{clients.StreamsPlan},
		workloads: []workload{{"worker-a", clients.RunStreamsMember}, {"worker-b", clients.RunStreamsMember}},
	},
}

// One in addonOneIn random scenarios adds transactions. Independently, the same fraction adds
// consumer, share and streams groups.
const addonOneIn = 4

// withAddon returns the scenario with an added workload. It ignores an add-on that duplicates the
// scenario or is incompatible with its offset expiry.
func (s Scenario) withAddon(addon Scenario) Scenario {
	base, _, _ := strings.Cut(s.Name, "+")
	losesOffsets := addon.needsOffsets && s.expiresOffsets()
	alreadyTransactional := addon.transactional && strings.HasPrefix(base, tieredScenario.Name)
	if base == addon.Name || losesOffsets || alreadyTransactional {
		return s
	}

	s.Name += "+" + addon.Name
	s.transactional = s.transactional || addon.transactional
	s.topics = append(slices.Clone(s.topics), addon.topics...)
	s.workloads = append(slices.Clone(s.workloads), addon.workloads...)

	settings := maps.Clone(addon.settings)
	if settings == nil {
		settings = make(map[string]string)
	}
	maps.Copy(settings, s.settings)
	s.settings = settings
	return s
}

// expiresOffsets reports whether the scenario shortens offset retention.
func (s Scenario) expiresOffsets() bool { return s.settings["offsets.retention.minutes"] != "" }

// randomAddonSuffix selects the add-ons for a seed. The caller decides on transactions; the group
// add-ons use a separate generator so that existing seeds are unaffected.
func randomAddonSuffix(o *world.Options, transacts bool) (names string) {
	r := rand.New(rand.NewPCG(o.Seed, 0x677565737473))
	addsGroups := r.IntN(addonOneIn) == 0

	for i, addon := range addons {
		selected := addsGroups
		if i == 0 { // the transactions add-on
			selected = transacts
		}
		if o.AllWorkloads || selected {
			names += "+" + addon.Name
		}
	}
	return names
}

// AllAddonsSuffix returns the scenario name suffix that enables every add-on.
func AllAddonsSuffix() (names string) {
	for _, g := range addons {
		names += "+" + g.Name
	}
	return names
}
