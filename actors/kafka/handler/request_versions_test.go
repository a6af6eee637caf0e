package handler

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The API table is sorted by key and matches the ApiVersions response.
func TestAdvertisedVersionsMatchHandlers(t *testing.T) {
	table := NewTable(&fakeCluster{}, nil, nil, nil, slog.New(slog.DiscardHandler))
	if len(table.versions) != len(apis) || len(table.handlers) != len(apis) {
		t.Fatalf("API counts differ: %d table rows, %d handlers, %d advertised", len(apis), len(table.handlers), len(table.versions))
	}
	for i, a := range apis {
		advertised := table.versions[i]
		switch {
		case a.Min > a.Max || a.Key == kmsg.Produce && (a.MinAdvertisedVersion() != 0 || a.Min != 3):
			t.Errorf("%s: %d to %d, advertised from %d (see KAFKA-18659)",
				a.Key.Name(), a.Min, a.Max, a.MinAdvertisedVersion())
		case i > 0 && apis[i-1].Key >= a.Key:
			t.Errorf("API table is not sorted: %s follows %s", a.Key.Name(), apis[i-1].Key.Name())
		case advertised.ApiKey != int16(a.Key) || advertised.MinVersion != a.MinAdvertisedVersion() ||
			advertised.MaxVersion != a.Max:
			t.Errorf("%s: unexpected advertised versions %+v", a.Key.Name(), advertised)
		case a.Max > kmsg.RequestForKey(int16(a.Key)).MaxVersion():
			t.Errorf("%s: version %d is not known to kmsg", a.Key.Name(), a.Max)
		case !table.Supports(int16(a.Key), a.Min) || table.Supports(int16(a.Key), a.Min-1) ||
			table.Supports(int16(a.Key), a.Max+1):
			t.Errorf("%s: Supports does not match the version range %d to %d", a.Key.Name(), a.Min, a.Max)
		}
	}
}

var update = flag.Bool("update", false, "write the table of APIs into docs/reference/compatibility.md")

// docs/reference/compatibility.md must contain the current API table. Run with -update to
// regenerate it.
func TestAPITableIsDocumented(t *testing.T) {
	const file, begin, end = "../../../docs/reference/compatibility.md", "<!-- the table of actors/kafka/handler, written by its tests -->\n", "<!-- end -->\n"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(text), begin)
	got, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s is missing the table markers %q and %q", file, begin, end)
	}
	want := apiTableMarkdown()
	if *update {
		if err := os.WriteFile(file, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Errorf("%s is out of date; run go test ./actors/kafka/handler -run %s -update\n%s", file, t.Name(), want)
	}
}

// apiTableMarkdown renders the API table as Markdown.
func apiTableMarkdown() string {
	text := "| key | API | versions | needs | for parts |\n|---|---|---|---|---|\n"
	for _, a := range apis {
		text += fmt.Sprintf("| %d | %s | %d-%d | %s | %s |\n", a.Key, a.Key.Name(), a.Min, a.Max,
			formatRequirements(a.Required), formatRequirements(a.Conditional))
	}
	return text
}

// formatRequirements formats permission requirements for the documentation.
func formatRequirements(needs []Requirement) string {
	var all []string
	for _, n := range needs {
		var alternatives []string
		for _, r := range n {
			alternatives = append(alternatives, r.String())
		}
		all = append(all, strings.Join(alternatives, " or "))
	}
	return strings.Join(all, ", ")
}

// kafka44 is the ApiVersions response of Apache Kafka 4.4.0 with default settings, as key:min-max.
// It omits the telemetry APIs (71, 72), which require a metrics receiver.
const kafka44 = "0:0-13 1:4-18 2:1-11 3:0-13 8:2-10 9:1-10 10:0-6 11:0-9 12:0-4 13:0-5 14:0-5 15:0-6 16:0-5 17:0-1 18:0-5 19:2-7 20:1-6 " +
	"21:0-2 22:0-5 23:2-4 24:0-5 25:0-4 26:0-5 27:1-2 28:0-6 29:1-3 30:1-3 31:1-3 32:1-4 33:0-2 34:1-2 35:1-5 36:0-2 37:0-3 38:1-3 39:1-2 " +
	"40:1-2 41:1-3 42:0-3 43:0-2 44:0-1 45:0-1 46:0-0 47:0-0 48:0-1 49:0-1 50:0-0 51:0-0 55:0-2 57:0-2 60:0-2 61:0-0 64:0-0 65:0-0 66:0-2 " +
	"68:0-1 69:0-1 74:0-1 75:0-0 76:1-1 77:1-1 78:1-2 79:1-2 80:0-1 81:0-0 83:0-0 84:0-0 85:0-1 86:0-0 87:0-1 88:0-1 89:0-1 90:0-1 91:0-0 " +
	"92:0-0 93:0-0 94:0-0"

// unsupportedAPIs lists the Kafka 4.4 APIs that Troupe does not implement, keyed by reason.
var unsupportedAPIs = map[string][]int16{
	"inter-broker share state APIs":  {83, 84, 85, 86, 87},
	"only for dedicated controllers": {94},
}

// Each API advertises exactly the same versions as Kafka 4.4.
func TestAPIVersionsMatchKafka(t *testing.T) {
	missing := make(map[int16]string)
	for reason, keys := range unsupportedAPIs {
		for _, key := range keys {
			missing[key] = reason
		}
	}
	known := make(map[int16]bool)
	for item := range strings.FieldsSeq(kafka44) {
		var key, low, high int16
		if _, err := fmt.Sscanf(item, "%d:%d-%d", &key, &low, &high); err != nil {
			t.Fatal(err)
		}
		known[key] = true
		got := LookupAPI(kmsg.Key(key))
		has := got != nil
		switch reason, out := missing[key]; {
		case has && out:
			t.Errorf("%s is supported but listed in unsupportedAPIs: %s", kmsg.NameForKey(key), reason)
		case !has && !out:
			t.Errorf("%s is neither supported nor listed in unsupportedAPIs", kmsg.NameForKey(key))
		case has && (got.MinAdvertisedVersion() != low || got.Max != high):
			t.Errorf("%s: %d to %d, want %d to %d",
				kmsg.NameForKey(key), got.MinAdvertisedVersion(), got.Max, low, high)
		}
	}
	for _, a := range apis {
		if !known[int16(a.Key)] && !a.RequiresMetricsReceiver {
			t.Errorf("%s is supported by Troupe but not by Kafka", a.Key.Name())
		}
	}
}
