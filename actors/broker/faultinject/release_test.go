package faultinject

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
)

// Releases since 2.1 are accepted and advertise only versions that both the release and Troupe
// support.
func TestReleases(t *testing.T) {
	newest, all := kversion.VersionStrings()[0], kmsg.NewPtrApiVersionsResponse()
	for _, a := range handler.APIs() {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = int16(a.Key), a.Min, a.Max
		all.ApiKeys = append(all.ApiKeys, k)
	}
	for name, wantMax := range map[string]int16{
		"2.1":   7,
		"2.1.1": 7,
		"2.8":   9,
		"3.9":   11,
		newest:  handler.LookupAPI(kmsg.Produce).Max,
	} {
		r, err := ParseRelease(name)
		if err != nil {
			t.Error(err)
			continue
		}
		resp := r.downgradeAPIVersions(all).(*kmsg.ApiVersionsResponse)
		if resp.ApiKeys[0].MaxVersion != wantMax {
			t.Errorf("%s: got maximum Produce version %d, want %d", name, resp.ApiKeys[0].MaxVersion, wantMax)
		}
		for _, k := range resp.ApiKeys {
			if k.MinVersion > k.MaxVersion || !r.supportsVersion(k.ApiKey, k.MaxVersion) {
				t.Errorf("%s: %s has unsupported version range %d to %d",
					name, kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion)
			}
		}
	}
	for _, name := range []string{"2.0", "0.11.0", "9.9", "", "new"} {
		if _, err := ParseRelease(name); err == nil {
			t.Errorf("ParseRelease(%q) succeeded, want an error", name)
		}
	}
	if all.ApiKeys[0].MaxVersion != handler.LookupAPI(kmsg.Produce).Max {
		t.Error("shared ApiVersions response was modified")
	}
}
