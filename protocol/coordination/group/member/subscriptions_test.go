package member

import "testing"

// The subscription count must not depend on map iteration order.
func TestCountSubscriptionsIgnoresMemberOrder(t *testing.T) {
	regex := "t.*"
	regexes := map[string]*ResolvedRegex{regex: {Topics: []string{"t1", "t2", "t3"}}}
	regexOnly, withTopics := &Metadata{Regex: &regex}, &Metadata{Regex: &regex, Topics: []string{"u"}}
	for _, all := range [][]*Metadata{
		{regexOnly, withTopics, regexOnly}, {withTopics, regexOnly, regexOnly}, {regexOnly, regexOnly, withTopics},
	} {
		if n := CountSubscriptions(all, regexes); n != 7 {
			t.Errorf("got %d subscriptions, want 7 (the regex matches twice, plus one topic)", n)
		}
	}
}
