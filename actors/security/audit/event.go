package audit

import (
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// event is an event of the class API Activity of the Open Cybersecurity Schema Framework, 1.1.0.
type event struct {
	Category  int        `json:"category_uid"`
	Class     int        `json:"class_uid"`
	Type      int        `json:"type_uid"`
	Activity  int        `json:"activity_id"`
	Severity  int        `json:"severity_id"`
	Status    int        `json:"status_id"`
	Time      int64      `json:"time"` // ms since 1970
	Actor     actor      `json:"actor"`
	API       api        `json:"api"`
	Source    endpoint   `json:"src_endpoint"`
	Resources []resource `json:"resources"`
	Metadata  metadata   `json:"metadata"`
	Unmapped  *unmapped  `json:"unmapped,omitempty"`
}

type actor struct {
	User           named           `json:"user"`
	AppName        string          `json:"app_name,omitempty"`
	Authorizations []authorization `json:"authorizations"`
}

type named struct {
	Name string `json:"name"`
}

type authorization struct {
	Decision string `json:"decision"`
	Policy   named  `json:"policy"`
}

type api struct {
	Operation string `json:"operation"`
	Service   named  `json:"service"`
}

type endpoint struct {
	IP string `json:"ip"`
}

type resource struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

type metadata struct {
	Version string  `json:"version"` // of the schema
	Product product `json:"product"`
}

type product struct {
	Name    string `json:"name"`
	Vendor  string `json:"vendor_name"`
	Version string `json:"version,omitempty"`
}

// unmapped is what the schema has no place for.
type unmapped struct {
	Node    int32 `json:"node"`
	LeftOut int   `json:"left_out,omitempty"` // decisions since the line before
}

// Numbers of the schema.
const (
	applicationActivity = 6
	apiActivity         = 6003
	informational       = 1
	success, failure    = 1, 2
)

// activities are the schema's, by operation: create 1, read 2, update 3, delete 4; else 99, other.
var activities = map[authz.Operation]int{
	authz.Create: 1, authz.CreateTokens: 1, authz.Delete: 4,
	authz.Read: 2, authz.Describe: 2, authz.DescribeConfigs: 2, authz.DescribeTokens: 2,
	authz.Write: 3, authz.Alter: 3, authz.AlterConfigs: 3, authz.IdempotentWrite: 3,
}

// event is a decision in the schema's words. Who may do nothing can name something of a hundred
// megabytes: of each name it has the beginning.
func (l *Log) event(d Decision, now time.Time) event {
	activity, known := activities[d.Operation]
	if !known {
		activity = 99
	}
	decision, status := "allowed", success
	if !d.Allowed {
		decision, status = "denied", failure
	}
	return event{
		Category: applicationActivity, Class: apiActivity, Type: apiActivity*100 + activity, Activity: activity,
		Severity: informational, Status: status, Time: now.UnixMilli(),
		Actor: actor{named{protocol.SanitizeLabel(d.Client.Principal.String())}, protocol.SanitizeLabel(d.ClientID), []authorization{{decision, named{d.Operation.String()}}}},
		API:   api{protocol.SanitizeLabel(d.API), named{d.Service}}, Source: endpoint{d.Client.Host.String()},
		Resources: []resource{{protocol.SanitizeLabel(d.Resource.Name), d.Resource.Kind.String()}},
		Metadata:  metadata{"1.1.0", product{"Troupe", "Troupe", l.options.Version}},
		Unmapped:  &unmapped{l.options.Node, l.leftOut},
	}
}
