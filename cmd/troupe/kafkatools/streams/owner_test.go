package streams

import "testing"

func TestWhoseATopicIs(t *testing.T) {
	alone, beside := evidence{id: "shop"}, evidence{id: "shop", others: []string{"shop-eu", "sho"}}
	longer := evidence{id: "shop-eu", others: []string{"shop"}}
	torn := evidence{id: "shop", others: []string{"shop-daily"}, read: []string{"shop-daily-totals-repartition", "shop-daily-join-subscription-response-topic", "shop-daily-users-changelog"}}
	for _, c := range []struct {
		evidence
		topic string
		want  verdict
	}{
		{alone, "shop-totals-changelog", own},
		{alone, "shop-join-subscription-response-topic", own},
		{alone, "shop-KSTREAM-AGGREGATE-STATE-STORE-0000000003-repartition", own},
		{alone, "shop-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", own},
		{alone, "shop-totals", unrelated},
		{alone, "shopping-totals-changelog", unrelated},
		{alone, "shop-changelog", unrelated},
		{evidence{id: "shop", inputs: []string{"shop-users-changelog"}}, "shop-users-changelog", unrelated},
		{evidence{id: "shop", read: []string{"shop-users-changelog"}}, "shop-users-changelog", foreign},

		{beside, "shop-eu-totals-changelog", foreign},
		{beside, "shop-eu-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", foreign},
		{beside, "shop-eu-changelog", own},
		{beside, "shop-europe-changelog", own},
		{longer, "shop-eu-changelog", unrelated},
		{longer, "shop-eu-totals-changelog", doubtful},
		{longer, "shop-eu-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", own},

		{torn, "shop-daily-totals-repartition", doubtful},
		{torn, "shop-daily-totals-changelog", doubtful},
		{torn, "shop-daily-join-subscription-response-topic", doubtful},
		{torn, "shop-daily-users-changelog", foreign},
		{torn, "shop-daily-sales-changelog", foreign},

		// the group of shop-eu has expired, or may not be seen
		{alone, "shop-eu-totals-changelog", doubtful},
		{alone, "shop-EU-KSTREAM-AGGREGATE-STATE-STORE-0000000003-changelog", doubtful},
		{alone, "shop-eu-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", doubtful},
		{evidence{id: "shop", read: []string{"shop-by-user-repartition"}}, "shop-by-user-repartition", own},
		{evidence{id: "shop", read: []string{"shop-by-user-repartition"}}, "shop-by-user-changelog", own},
		{evidence{id: "shop", others: []string{"shop-eu"}, internal: []string{"shop-eu-totals-changelog"}}, "shop-eu-totals-changelog", own},
	} {
		if got, _ := c.judge(c.topic); got != c.want {
			t.Errorf("%s, by %+v: %d, want %d", c.topic, c.evidence, got, c.want)
		}
	}
}
