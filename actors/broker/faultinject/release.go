package faultinject

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// Release is a release of Kafka, by what it speaks.
type Release struct {
	of *kversion.Versions
}

// ParseRelease finds a release by its number, such as 3.9. There are none before 2.1: what they
// speak was given up by Kafka 4.0 (KIP-896), and with it by Troupe.
func ParseRelease(number string) (*Release, error) {
	r := &Release{kversion.FromString(number)}
	if r.of == nil {
		return nil, fmt.Errorf("no release of Kafka that is known is called %q: they are 2.1 to %s", number, strings.TrimPrefix(kversion.VersionStrings()[0], "v"))
	}
	for _, a := range handler.APIs() {
		// markers are what brokers tell each other: before 2.8 there is no version left of that
		if r.of.HasKey(int16(a.Key)) && !r.speaks(int16(a.Key), a.Min) && a.Key != kmsg.WriteTxnMarkers {
			return nil, fmt.Errorf("what clients of Kafka %s speak no broker does any more since Kafka 4.0: 2.1 is the oldest release that can be asked for", number)
		}
	}
	return r, nil
}

// speaks reports whether the release has an API in a version.
func (r *Release) speaks(key, version int16) bool {
	most, has := r.of.LookupMaxKeyVersion(key)
	return has && version <= most
}

// told is what a broker of the release would have told in place of an answer to ApiVersions.
func (r *Release) told(response kmsg.Response) kmsg.Response {
	newer, ok := response.(*kmsg.ApiVersionsResponse)
	if !ok {
		return response
	}
	older := *newer
	older.ApiKeys = slices.DeleteFunc(slices.Clone(older.ApiKeys), func(k kmsg.ApiVersionsResponseApiKey) bool { return !r.speaks(k.ApiKey, k.MinVersion) })
	for i := range older.ApiKeys {
		k := &older.ApiKeys[i]
		most, _ := r.of.LookupMaxKeyVersion(k.ApiKey)
		k.MaxVersion = min(k.MaxVersion, most)
	}
	older.SupportedFeatures, older.FinalizedFeatures = nil, nil
	r.of.EachSupportedFeature(func(name string, least, most int16) {
		if least == 0 && older.Version < 4 {
			return // clients before that version cannot read it
		}
		f := kmsg.NewApiVersionsResponseSupportedFeature()
		f.Name, f.MinVersion, f.MaxVersion = name, least, most
		older.SupportedFeatures = append(older.SupportedFeatures, f)
	})
	r.of.EachFinalizedFeature(func(name string, level int16) {
		f := kmsg.NewApiVersionsResponseFinalizedFeature()
		f.Name, f.MinVersionLevel, f.MaxVersionLevel = name, level, level
		older.FinalizedFeatures = append(older.FinalizedFeatures, f)
	})
	return &older
}

// Speaks implements server.Handler.
func (h faultHandler) Speaks(key, version int16) bool {
	r := h.faults.Release
	return h.Handler.Speaks(key, version) && (r == nil || r.speaks(key, version))
}

// Versions implements server.Handler.
func (h faultHandler) Versions() kmsg.Response {
	if r := h.faults.Release; r != nil {
		return r.told(h.Handler.Versions())
	}
	return h.Handler.Versions()
}

// tell answers a request for what is spoken as the release does. The handler answers it at once.
func (h faultHandler) tell(r *server.Request, p *server.Pending) {
	newer := server.NewPending()
	h.Handler.Handle(r, newer)
	<-newer.Ready()
	if why := newer.Refused(); why != nil {
		p.Refuse(why)
		return
	}
	p.Resolve(h.faults.Release.told(newer.Response()))
}
