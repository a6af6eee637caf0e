package audit

import (
	"cmp"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// event is an API Activity event of the Open Cybersecurity Schema Framework (OCSF) 1.1.0.
type event struct {
	Category  int        `json:"category_uid"`
	Class     int        `json:"class_uid"`
	Type      int        `json:"type_uid"`
	Activity  int        `json:"activity_id"`
	Severity  int        `json:"severity_id"`
	Status    int        `json:"status_id"`
	Time      int64      `json:"time"` // Unix milliseconds
	Actor     actor      `json:"actor"`
	API       api        `json:"api"`
	Source    endpoint   `json:"src_endpoint"`
	Resources []resource `json:"resources"`
	Metadata  metadata   `json:"metadata"`
	Unmapped  *unmapped  `json:"unmapped,omitempty"`
}

type actor struct {
	User           namedObject     `json:"user"`
	AppName        string          `json:"app_name,omitempty"`
	Authorizations []authorization `json:"authorizations"`
}

type namedObject struct {
	Name string `json:"name"`
}

type authorization struct {
	Decision string      `json:"decision"`
	Policy   namedObject `json:"policy"`
}

type api struct {
	Operation string      `json:"operation"`
	Service   namedObject `json:"service"`
}

type endpoint struct {
	IP string `json:"ip"`
}

type resource struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

type metadata struct {
	Version string  `json:"version"` // schema version
	Product product `json:"product"`
}

type product struct {
	Name    string `json:"name"`
	Vendor  string `json:"vendor_name"`
	Version string `json:"version,omitempty"`
}

// unmapped holds fields that OCSF does not define.
type unmapped struct {
	Node       int32             `json:"node"`
	Dropped    int               `json:"dropped,omitempty"` // decisions dropped since the previous event
	Event      string            `json:"event,omitempty"`   // see Change.Event
	Changes    []settingChange   `json:"changes,omitempty"`
	Parameters map[string]string `json:"parameters,omitempty"` // repeated values are joined by commas
}

// settingChange is the encoding of a configdef.Change.
type settingChange struct {
	Name string  `json:"name"`
	Old  *string `json:"old"`
	New  *string `json:"new"`
}

// OCSF identifiers.
const (
	applicationActivity = 6
	apiActivity         = 6003
	informational       = 1
	unknownStatus       = 0
	success             = 1
	failure             = 2
	otherActivity       = 99
)

// activities maps operations to OCSF activity IDs: create 1, read 2, update 3 and delete 4.
// Unlisted operations use otherActivity.
var activities = map[authz.Operation]int{
	authz.Create: 1, authz.CreateTokens: 1, authz.Delete: 4,
	authz.Read: 2, authz.Describe: 2, authz.DescribeConfigs: 2, authz.DescribeTokens: 2,
	authz.Write: 3, authz.Alter: 3, authz.AlterConfigs: 3, authz.IdempotentWrite: 3,
}

// maxParameterBytes limits each parameter of an event. It allows for a mirror's patterns.
const maxParameterBytes = 4096

// newEvent converts d to an OCSF event. It truncates names, because even an unauthorized client can
// send arbitrarily long ones.
func (l *Log) newEvent(d Decision, now time.Time) event {
	activity, known := activities[d.Operation]
	if !known {
		activity = otherActivity
	}

	change := cmp.Or(d.Change, &Change{Resources: []authz.Resource{d.Resource}})
	decision, status := "allowed", success
	if !d.Allowed {
		decision, status = "denied", failure
	} else if change.IsUnconfirmed {
		status = unknownStatus
	}

	var resources []resource
	for _, r := range change.Resources {
		resources = append(resources, resource{Name: protocol.SanitizeLabel(r.Name), Type: r.Kind.String()})
	}
	var changes []settingChange
	for _, c := range change.Settings {
		changes = append(changes, settingChange(c))
	}
	parameters := make(map[string]string, len(change.Parameters))
	for name, values := range change.Parameters {
		joined := strings.Join(values, ",")
		parameters[name] = joined[:min(len(joined), maxParameterBytes)]
	}

	return event{
		Category: applicationActivity,
		Class:    apiActivity,
		Type:     apiActivity*100 + activity, // as defined by OCSF
		Activity: activity,
		Severity: informational,
		Status:   status,
		Time:     now.UnixMilli(),
		Actor: actor{
			User:           namedObject{Name: protocol.SanitizeLabel(d.Client.Principal.String())},
			AppName:        protocol.SanitizeLabel(d.ClientID),
			Authorizations: []authorization{{Decision: decision, Policy: namedObject{Name: d.Operation.String()}}},
		},
		API:       api{Operation: protocol.SanitizeLabel(d.API), Service: namedObject{Name: d.Service}},
		Source:    endpoint{IP: d.Client.Host.String()},
		Resources: resources,
		Metadata: metadata{
			Version: "1.1.0",
			Product: product{Name: "Troupe", Vendor: "Troupe", Version: l.options.Version},
		},
		Unmapped: &unmapped{
			Node: l.options.Node, Dropped: l.dropped, Event: change.Event, Changes: changes, Parameters: parameters,
		},
	}
}
