package streams

import "testing"

func TestClassifyTopic(t *testing.T) {
	alone, withOthers :=
		ownershipEvidence{id: "shop"}, ownershipEvidence{id: "shop", otherGroups: []string{"shop-eu", "sho"}}
	longer := ownershipEvidence{id: "shop-eu", otherGroups: []string{"shop"}}
	conflicting := ownershipEvidence{
		id:          "shop",
		otherGroups: []string{"shop-daily"},
		committedTopics: []string{
			"shop-daily-totals-repartition", "shop-daily-join-subscription-response-topic",
			"shop-daily-users-changelog",
		},
	}
	for _, c := range []struct {
		ownershipEvidence
		topic string
		want  ownership
	}{
		{alone, "shop-totals-changelog", owned},
		{alone, "shop-join-subscription-response-topic", owned},
		{alone, "shop-KSTREAM-AGGREGATE-STATE-STORE-0000000003-repartition", owned},
		{alone, "shop-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", owned},
		{alone, "shop-totals", unrelated},
		{alone, "shopping-totals-changelog", unrelated},
		{alone, "shop-changelog", unrelated},
		{ownershipEvidence{id: "shop", inputs: []string{"shop-users-changelog"}}, "shop-users-changelog", unrelated},
		{ownershipEvidence{id: "shop", committedTopics: []string{"shop-users-changelog"}},
			"shop-users-changelog", foreign},

		{withOthers, "shop-eu-totals-changelog", foreign},
		{withOthers, "shop-eu-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", foreign},
		{withOthers, "shop-eu-changelog", owned},
		{withOthers, "shop-europe-changelog", owned},
		{longer, "shop-eu-changelog", unrelated},
		{longer, "shop-eu-totals-changelog", ambiguous},
		{longer, "shop-eu-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", owned},

		{conflicting, "shop-daily-totals-repartition", ambiguous},
		{conflicting, "shop-daily-totals-changelog", ambiguous},
		{conflicting, "shop-daily-join-subscription-response-topic", ambiguous},
		{conflicting, "shop-daily-users-changelog", foreign},
		{conflicting, "shop-daily-sales-changelog", foreign},

		// The shop-eu group has expired or is not visible to the caller.
		{alone, "shop-eu-totals-changelog", ambiguous},
		{alone, "shop-EU-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", ambiguous},
		{alone, "shop-eu-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", ambiguous},
		{ownershipEvidence{id: "shop", committedTopics: []string{"shop-by-user-repartition"}},
			"shop-by-user-repartition", owned},
		{ownershipEvidence{id: "shop", committedTopics: []string{"shop-by-user-repartition"}},
			"shop-by-user-changelog", owned},
		{ownershipEvidence{
			id:          "shop",
			otherGroups: []string{"shop-eu"},
			internal:    []string{"shop-eu-totals-changelog"},
		}, "shop-eu-totals-changelog", owned},
	} {
		if got, _ := c.classifyTopic(c.topic); got != c.want {
			t.Errorf("%s with evidence %+v: got %d, want %d", c.topic, c.ownershipEvidence, got, c.want)
		}
	}
}
