package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// guests are what may live in a world of any kind beside all else. Their names, each behind a "+",
// follow that of the kind.
var guests = []Kind{
	{
		Name: "transactions", transacts: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		crew: []role{{"txn-a", clients.Transact}, {"txn-b", clients.Transact}, {"committed", clients.RunReadCommittedConsumer}},
	},
	{
		Name: "consumers", commits: true, settings: clients.FeedSettings, topics: []clients.TopicPlan{clients.FeedPlan},
		crew: []role{
			{"feeder", clients.RunFeedProducer}, {"subscriber-a", clients.Subscriber}, {"subscriber-b", clients.Subscriber}, {"static", clients.StaticSubscriber},
		},
	},
	{
		Name: "shares", settings: clients.JobsSettings, topics: clients.JobsPlans,
		crew: []role{{"jobs", clients.RunJobProducer}, {"sharer-a", clients.RunShareConsumer}, {"sharer-b", clients.RunShareConsumer}},
	},
	{
		Name: "streams", settings: clients.WorkSettings, topics: []clients.TopicPlan{clients.WorkPlan},
		crew: []role{{"worker-a", clients.Worker}, {"worker-b", clients.Worker}},
	},
}

// besideOdds: one drawn world in so many has transactions beside all else, and one in so many
// members of the newer kinds of groups.
const besideOdds = 4

// with is the kind with a guest, if that is not what it is about. A kind whose groups lose their
// offsets after a minute has no guests that count on theirs.
func (k Kind) with(guest Kind) Kind {
	if of, _, _ := strings.Cut(k.Name, "+"); of == guest.Name || guest.commits && k.expiring() {
		return k
	}
	k.Name += "+" + guest.Name
	k.transacts = k.transacts || guest.transacts
	k.topics = append(slices.Clone(k.topics), guest.topics...)
	k.crew = append(slices.Clone(k.crew), guest.crew...)
	settings := maps.Clone(guest.settings)
	if settings == nil {
		settings = make(map[string]string)
	}
	maps.Copy(settings, k.settings)
	k.settings = settings
	return k
}

// expiring reports whether groups lose their offsets after a minute.
func (k Kind) expiring() bool { return k.settings["offsets.retention.minutes"] != "" }

// invited are the guests of a world that is drawn. Transactions came first: whether a seed has them
// is drawn with its kind, the others apart from all else.
func invited(o *world.Options, transacts bool) (names string) {
	r := rand.New(rand.NewPCG(o.Seed, 0x677565737473))
	newer := r.IntN(besideOdds) == 0
	for i, g := range guests {
		if o.AllWorkloads || i == 0 && transacts || i > 0 && newer {
			names += "+" + g.Name
		}
	}
	return names
}

// Guests are all of them, as they follow a kind's name.
func Guests() (names string) {
	for _, g := range guests {
		names += "+" + g.Name
	}
	return names
}
