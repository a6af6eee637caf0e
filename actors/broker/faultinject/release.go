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

// Release describes the API versions that a Kafka release supports.
type Release struct {
	versions *kversion.Versions
}

// ParseRelease looks up a Kafka release by number, such as "3.9". It rejects releases before 2.1,
// whose API versions Kafka 4.0 removed (KIP-896) and Troupe does not support.
func ParseRelease(number string) (*Release, error) {
	r := &Release{versions: kversion.FromString(number)}
	if r.versions == nil {
		return nil, fmt.Errorf("unknown Kafka release %q: supported releases are 2.1 to %s",
			number, strings.TrimPrefix(kversion.VersionStrings()[0], "v"))
	}

	for _, a := range handler.APIs() {
		// Ignore WriteTxnMarkers, an inter-broker API with no supported version before 2.8.
		isTooOld := r.versions.HasKey(int16(a.Key)) && !r.supportsVersion(int16(a.Key), a.Min)
		if isTooOld && a.Key != kmsg.WriteTxnMarkers {
			return nil, fmt.Errorf("cannot emulate Kafka %s: its API versions were removed in Kafka 4.0; 2.1 is the "+
				"oldest supported release", number)
		}
	}
	return r, nil
}

// supportsVersion reports whether the release supports the API version.
func (r *Release) supportsVersion(key, version int16) bool {
	maxVersion, has := r.versions.LookupMaxKeyVersion(key)
	return has && version <= maxVersion
}

// downgradeAPIVersions returns a copy of an ApiVersions response, restricted to the release's APIs
// and features.
func (r *Release) downgradeAPIVersions(response kmsg.Response) kmsg.Response {
	newer, ok := response.(*kmsg.ApiVersionsResponse)
	if !ok {
		return response
	}

	older := *newer
	older.ApiKeys = slices.DeleteFunc(slices.Clone(older.ApiKeys), func(k kmsg.ApiVersionsResponseApiKey) bool {
		return !r.supportsVersion(k.ApiKey, k.MinVersion)
	})
	for i := range older.ApiKeys {
		k := &older.ApiKeys[i]
		maxVersion, _ := r.versions.LookupMaxKeyVersion(k.ApiKey)
		k.MaxVersion = min(k.MaxVersion, maxVersion)
	}

	older.SupportedFeatures = nil
	older.FinalizedFeatures = nil
	r.versions.EachSupportedFeature(func(name string, minVersion, maxVersion int16) {
		if minVersion == 0 && older.Version < 4 {
			return // clients cannot parse a minimum of 0 before ApiVersions v4
		}
		f := kmsg.NewApiVersionsResponseSupportedFeature()
		f.Name = name
		f.MinVersion, f.MaxVersion = minVersion, maxVersion
		older.SupportedFeatures = append(older.SupportedFeatures, f)
	})

	r.versions.EachFinalizedFeature(func(name string, level int16) {
		f := kmsg.NewApiVersionsResponseFinalizedFeature()
		f.Name = name
		f.MinVersionLevel, f.MaxVersionLevel = level, level
		older.FinalizedFeatures = append(older.FinalizedFeatures, f)
	})
	return &older
}

// Supports implements server.Handler.
func (h faultHandler) Supports(key, version int16) bool {
	r := h.faults.Release
	return h.Handler.Supports(key, version) && (r == nil || r.supportsVersion(key, version))
}

// Versions implements server.Handler.
func (h faultHandler) Versions() kmsg.Response {
	if r := h.faults.Release; r != nil {
		return r.downgradeAPIVersions(h.Handler.Versions())
	}
	return h.Handler.Versions()
}

// handleAPIVersions responds to ApiVersions as the emulated release would. The wrapped handler
// responds immediately.
func (h faultHandler) handleAPIVersions(r *server.Request, p *server.Pending) {
	newer := server.NewPending()
	h.Handler.Handle(r, newer)
	<-newer.Ready()

	if err := newer.RejectCause(); err != nil {
		p.Reject(err)
		return
	}
	p.Resolve(h.faults.Release.downgradeAPIVersions(newer.Response()))
}
