package faultinject

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
)

// Every release since 2.1 can be asked for, and tells versions that both it and Troupe speak.
func TestReleases(t *testing.T) {
	newest, all := kversion.VersionStrings()[0], kmsg.NewPtrApiVersionsResponse()
	for _, a := range handler.APIs() {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = int16(a.Key), a.Min, a.Max
		all.ApiKeys = append(all.ApiKeys, k)
	}
	for name, most := range map[string]int16{"2.1": 7, "2.1.1": 7, "2.8": 9, "3.9": 11, newest: handler.Versions(kmsg.Produce).Max} {
		r, err := ParseRelease(name)
		if err != nil {
			t.Error(err)
			continue
		}
		told := r.told(all).(*kmsg.ApiVersionsResponse)
		if told.ApiKeys[0].MaxVersion != most {
			t.Errorf("%s writes by version %d, want %d", name, told.ApiKeys[0].MaxVersion, most)
		}
		for _, k := range told.ApiKeys {
			if k.MinVersion > k.MaxVersion || !r.speaks(k.ApiKey, k.MaxVersion) {
				t.Errorf("%s: %s from %d to %d", name, kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion)
			}
		}
	}
	for _, name := range []string{"2.0", "0.11.0", "9.9", "", "new"} {
		if _, err := ParseRelease(name); err == nil {
			t.Errorf("%q is taken", name)
		}
	}
	if all.ApiKeys[0].MaxVersion != handler.Versions(kmsg.Produce).Max {
		t.Error("the answer that all connections share was changed")
	}
}
