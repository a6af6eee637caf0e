package broker_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDeletionProtectionCoversEveryForm(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "orders", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders"})
	const topic, rejected = "/console/topics/orders/", "protected from deletion"
	const protection = "troupe.deletion.protection=true"

	preview := openForm(t, b, "", topic+"settings").submit(protection, http.StatusOK)
	checkContains(t, preview.text, "The protection also sets retention.ms to 7 days")
	checkOmits(t, getPage(t, b, topic+"delete"), rejected)
	preview.submit(protection+"&confirm=on", http.StatusOK)

	const removal = "original_troupe.deletion.protection=true&troupe.deletion.protection="
	const warning = "Without the protection, the topic and its records can be deleted."

	for _, c := range []struct {
		form, input string
		status      int
		want        string
	}{
		{"delete", "confirm=orders", http.StatusBadRequest, rejected},
		{"delete-records?to=newest", "confirm=orders&to=newest", http.StatusOK, "troupe.deletion.protection"},
		{"settings", "retention.ms=1s", http.StatusBadRequest, rejected},
		{"settings", "retention.bytes=1", http.StatusBadRequest, rejected},
		{"settings", "cleanup.policy=compact", http.StatusBadRequest, rejected},
		{"settings", removal, http.StatusOK, warning},
		{"settings", removal + "false", http.StatusOK, warning},
	} {
		checkContains(t, openForm(t, b, "", topic+c.form).submit(c.input, c.status).text, c.want)
		checkContains(t, getPage(t, b, topic+"delete"), rejected)
		checkLogStarts(t, client, 0)
	}

	openForm(t, b, "", topic+"settings").submit(removal, http.StatusOK).submit(removal+"&confirm=on", http.StatusOK)
	checkOmits(t, getPage(t, b, topic+"delete"), rejected)
}

func TestConsoleCreatesProtectedTopicWithOwnValues(t *testing.T) {
	b, _ := startConsoleBroker(t)

	openForm(t, b, "", "/console/new-topic").submit("name=orders&settings=troupe.deletion.protection%3Dtrue", http.StatusOK)

	checkContains(t, getPage(t, b, "/console/topics/orders/settings"), `name="original_retention.ms" value="604800000"`)
}
